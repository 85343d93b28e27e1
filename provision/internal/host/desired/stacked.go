package desired

import (
	"io/fs"
	"maps"
	"path"
	"slices"

	"muster/pki"
	"muster/provision/internal/host/hostdata"
	"muster/provision/inventory"
	"muster/templates"
)

// Where things are on a host of the stacked topology: what the kubelet and the
// kube-apiserver read is where kubeadm puts it. The rest is where kubeadm reset
// leaves it alone.
const (
	kubernetesDir   = "/etc/kubernetes"
	kubernetesPKI   = kubernetesDir + "/pki"
	stackedPKI      = kubernetesPKI + "/etcd"
	manifestDir     = kubernetesDir + "/manifests"
	manifestPath    = manifestDir + "/etcd.yaml"
	apiserverClient = "apiserver-etcd-client"
	podName         = "etcd"
	stagedManifest  = configDir + "/etcd.yaml"
	imageDir        = "/var/lib/muster"
	imagePath       = imageDir + "/etcd-image.tar"
	manifestMode    = fs.FileMode(0o600)
	foundingState   = "new"
)

func stackedFor(
	cluster *inventory.Cluster, h inventory.Host, bundle pki.Bundle, pairs pki.HostPairs, bootstrap Bootstrap, known Known,
) (Host, error) {
	image, system := known.Images[h.Name], known.Systems[h.Name]
	manifest, err := templates.EtcdPod{
		AdvertiseClientURLs: h.ClientURL(),
		Image:               image,
		MetricsPort:         h.Server.MetricsPort,
		DataDir:             h.Server.DataDir,
		CertificatesDir:     stackedPKI,
		NoReadyz:            known.NoReadyz[h.Name],
		Guard:               pathsOf(cluster.Instance).Guard,
		Variables:           archiveVariables(cluster),
		HostRoots:           isContinuous(cluster),
		Args:                podArguments(cluster, h, bootstrap, known.hasExperimentalFlags(h)),
		Resources:           resourcesOf(h),
	}.Render()
	if err != nil {
		return Host{}, err
	}
	at := places{pki: stackedPKI, unit: "kubelet.service", server: server, client: client, paths: pathsOf(""), system: system}
	programs := at.programs(h)
	backup, err := backupFor(cluster, h, at)
	if err != nil {
		return Host{}, err
	}
	files := []File{{Path: path.Join(stackedPKI, "ca.crt"), Mode: publicMode, Owner: root, Group: root, Content: bundle.CA}}
	files = append(files, pairFiles(path.Join(stackedPKI, "server"), pairs.Server, rootKeyMode, root)...)
	files = append(files, pairFiles(path.Join(stackedPKI, "peer"), pairs.Peer, rootKeyMode, root)...)
	files = append(files, pairFiles(path.Join(stackedPKI, healthcheck), bundle.HealthcheckClient, rootKeyMode, root)...)
	files = append(files, archiveFiles(cluster, stackedPKI, root)...)
	files = append(files, File{Path: stagedManifest, Mode: manifestMode, Owner: root, Group: root, Content: manifest})
	restartOn := append([]string{imagePath}, serverFiles(cluster, files)...)
	files = append(files, pairFiles(path.Join(kubernetesPKI, apiserverClient), bundle.APIServerEtcdClient, rootKeyMode, root)...)
	files = append(files, imageWatcherFiles()...)
	return Host{
		Name:  h.Name,
		Paths: pathsOf(""),
		// kubeadm's pod runs as root, and so do others that read these files.
		Account: Account{User: root, Group: root},
		Directories: append([]Directory{
			{Path: configDir, Mode: 0o755, Owner: root, Group: root},
			{Path: imageDir, Mode: 0o755, Owner: root, Group: root},
			{Path: kubernetesDir, Mode: 0o755, Owner: root, Group: root, Shared: true},
			{Path: manifestDir, Mode: 0o700, Owner: root, Group: root, Shared: true},
			{Path: kubernetesPKI, Mode: 0o755, Owner: root, Group: root, Shared: true},
			{Path: stackedPKI, Mode: 0o755, Owner: root, Group: root, Shared: true},
			{Path: path.Dir(hostdata.ImageDropInPath), Mode: 0o755, Owner: root, Group: root, Shared: true},
			{Path: h.Server.DataDir, Mode: 0o700, Owner: root, Group: root, Data: true},
		}, programs.directories()...),
		Binaries: []Binary{
			{Program: ImageProgram, Source: h.Server.Binary, Path: imagePath, Mode: publicMode, Owner: root, Group: root},
			{Program: client, Path: path.Join(programs.Dir, client), Mode: programMode, Owner: root, Group: root},
		},
		Programs: programs,
		System:   system,
		Image:    image,
		Links:    clientLinks(programs.Dir),
		Files:    files,
		Units: []Unit{{
			Name: podName, Path: stagedManifest, Manifest: manifestPath,
			Enabled: true, Flags: shownFlags(cluster, h), RestartOn: restartOn,
		}},
		Backup: backup,
		Member: memberOf(h),
	}, nil
}

func imageWatcherFiles() []File {
	file := func(path, content string) File {
		return File{Path: path, Mode: publicMode, Owner: root, Group: root, Content: []byte(content)}
	}
	return []File{
		file(hostdata.ImageWatcherPath, hostdata.ImageWatcher),
		file(hostdata.ImageUnitPath, hostdata.ImageUnit(manifestPath, imagePath)),
		file(hostdata.ImageDropInPath, hostdata.ImageDropIn),
	}
}

// podArguments returns the flags that kubeadm gives its etcd, and those of the
// inventory. A flag that etcd sets so by itself is left out, as kubeadm does.
func podArguments(cluster *inventory.Cluster, h inventory.Host, bootstrap Bootstrap, experimental bool) []templates.Argument {
	founding := []templates.Argument{{Flag: "initial-cluster", Value: bootstrap.InitialCluster}}
	if bootstrap.State != foundingState {
		founding = append(founding, templates.Argument{Flag: "initial-cluster-state", Value: bootstrap.State})
	}
	if token := cluster.Token + bootstrap.TokenSuffix; token != inventory.StackedToken {
		founding = append(founding, templates.Argument{Flag: "initial-cluster-token", Value: token})
	}
	flags := map[string]string{"snapshot-count": "10000"}
	maps.Copy(flags, withKubeadmFlags(h, experimental))
	return slices.Concat(ownArguments(h, stackedPKI, founding), archiveArguments(cluster, stackedPKI), flagArguments(flags))
}
