package diagnosis

// Code names a kind of finding. Scripts depend on the values; docs/findings.md lists them.
type Code string

// The codes. Each has a row in table.
const (
	NotInstalled        Code = "not-installed"
	HostUnreachable     Code = "host-unreachable"
	ClockDiffers        Code = "clock-differs"
	Interrupted         Code = "interrupted"
	NotFinished         Code = "unfinished"
	PKIMissing          Code = "pki-missing"
	PKIOutdated         Code = "pki-outdated"
	CertificatesExpired Code = "certificates-expired"
	DiskUnmounted       Code = "disk-unmounted"
	DiskFull            Code = "disk-full"
	MemberEmptied       Code = "member-emptied"
	MemberDamaged       Code = "member-damaged"
	MemberForeign       Code = "member-foreign"
	MemberStopped       Code = "member-stopped"
	MemberFailing       Code = "member-failing"
	MajorityLost        Code = "majority-lost"
	DataLost            Code = "data-lost"
	HistoryDiffers      Code = "history-differs"
	SetBack             Code = "set-back"
	Split               Code = "split"
	RestoredByHand      Code = "restored-by-hand"
	DataDiffers         Code = "data-differs"
	NotCompared         Code = "not-compared"
	AddressChanged      Code = "address-changed"
	PortClosed          Code = "port-closed"
	MembersDiffer       Code = "members-differ"
	NoSpace             Code = "no-space"
	QuotaAlmostFull     Code = "quota-almost-full"
	GrowthLimited       Code = "growth-limited"
	LeftRunning         Code = "left-behind"
	BackupBroken        Code = "backup-broken"
	OtherCluster        Code = "other-cluster"
	IsCopy              Code = "copy"
	DataDirChanged      Code = "data-dir-changed"
	CAKeyMissing        Code = "ca-key-missing"
	CertificateWrong    Code = "certificate-wrong"
	NotRead             Code = "not-read"
	WritesBlocked       Code = "writes-blocked"
	SlowDisk            Code = "slow-disk"
	DiskHangs           Code = "disk-hangs"
	MemberLags          Code = "member-lags"
	MemberRestarted     Code = "member-restarted"
	FrequentElections   Code = "frequent-elections"
	SettingsDiffer      Code = "settings-differ"
	CertificatesExpire  Code = "certificates-expire"
	APIServerLockedOut  Code = "apiserver-locked-out"
	APIServerOutdated   Code = "apiserver-outdated"
	APIServerNotReady   Code = "apiserver-not-ready"
	PodRefused          Code = "pod-refused"
	CannotStart         Code = "cannot-start"
	WouldNotStart       Code = "would-not-start"
	KubeletStopped      Code = "kubelet-stopped"
	PortTaken           Code = "port-taken"
	MemberStarting      Code = "member-starting"
	AuthDenied          Code = "auth-denied"
	SlowProcessor       Code = "slow-processor"
	SecondManifest      Code = "second-manifest"
	ReadOnlyRoot        Code = "read-only-root"
	RestartOff          Code = "restart-off"
	EndpointDead        Code = "endpoint-dead"
	SystemDiskFull      Code = "system-disk-full"
	AccessRemains       Code = "access-remains"
	RotationUnfinished  Code = "rotation-unfinished"
	HostUnfit           Code = "host-unfit"
	HostLocked          Code = "host-locked"
	InstallationDiffers Code = "installation-differs"
	NoRenewal           Code = "no-renewal"
	NoRemoteBackup      Code = "no-remote-backup"
	BackupNotShared     Code = "backup-not-shared"
	CAKeyCopy           Code = "ca-key-copy"
	NoAlerts            Code = "no-alerts"
	OldInstaller        Code = "old-installer"
	SnapshotMissing     Code = "snapshot-missing"
	SnapshotOld         Code = "snapshot-old"
	ShortTimeouts       Code = "short-timeouts"
	NotChecked          Code = "not-checked"
	PacketsLost         Code = "packets-lost"
	SlowNetwork         Code = "slow-network"
	LossyNetwork        Code = "lossy-network"
	DistantLeader       Code = "distant-leader"

	KubernetesKeysDiffer Code = "kubernetes-keys-differ"
	NoKubernetesKeys     Code = "no-kubernetes-keys"

	KubernetesLost Code = "kubernetes-lost"
	RenewalOverdue Code = "renewal-overdue"
	CopyOutdated   Code = "export-outdated"
	ClientExpires  Code = "client-certificate-expires"

	DiskPressure   Code = "disk-pressure"
	NoSnapshotRoom Code = "no-snapshot-room"
	KeyHandedOut   Code = "prometheus-key-opens-data"

	APIServerExpires Code = "apiserver-certificate-expires"
	VersionSkew      Code = "control-plane-version-skew"
	ClientUnparsable Code = "client-certificate-unparsable"
)

// table declares every rule and every kind of finding. Its order is the rank: the operator acts on the findings from top to
// bottom, and only a finding of a higher row can hide another one. A row without kinds uses the codes of other rows.
func table() []rule {
	noPKI := anywhere(PKIMissing, PKIOutdated)
	noCertificates := anywhere(PKIMissing, PKIOutdated, CertificatesExpired)
	by := func(all ...hiding) []hiding { return all }
	return []rule{
		{find: offlineWorkstation, stage: anyCluster},
		{find: unadopted, stage: identity},
		{find: otherClusters, stage: identity, kinds: []Kind{
			{Code: OtherCluster, Effects: WrongHosts | WrongData | KeepsLedger | Existed | MayHaveExisted,
				Cause: "A host belongs to [another cluster](rules-hosts.md#an-inventory-that-does-not-fit), is a clone, or was renamed. " +
					"Or the cluster runs on other machines.",
				Warning: "if this workstation has since created another cluster of the same name",
				Fix:     "Correct the inventory."},
		}},
		{find: restoredByHand, stage: identity, kinds: []Kind{
			{Code: RestoredByHand, Effects: WrongHosts | WrongData,
				Cause: "A person has [given a member other data](rules-restore.md#restore-by-hand).",
				Fix:   "`recover --from HOST`"},
		}},
		{find: healthyUnlistedMembers, stage: identity},
		{find: nothingInstalled, stage: identity, kinds: []Kind{
			{Code: NotInstalled, Effects: NotForDoctor,
				Cause: "No host has a member.",
				Fix:   "`apply`; `adopt --rehearse` if another etcd runs there"},
		}},
		{find: splitOff, kinds: []Kind{
			{Code: Split, Effects: LostMember | LeavesOut,
				Cause: "A member serves another cluster than the majority, as after a [restore by " +
					"hand](rules-restore.md#restore-by-hand).",
				Fix: "`replace`"},
		}},
		{find: clocks, kinds: []Kind{
			{Code: ClockDiffers,
				Cause:   "A clock is wrong by more than a second. Hosts that agree may differ from the workstation by 4 minutes.",
				Warning: "unless a repair would refuse the host, or the member is down because its certificates are not valid at that time",
				Fix:     "Set it."},
		}},
		{find: unreachableHosts, hiddenBy: by(byOfflineWorkstation), kinds: []Kind{
			{Code: HostUnreachable, Alerts: []string{"MusterMemberDown"},
				Cause: "SSH fails, or the host does not answer in time. [Work on the others goes " +
					"on](rules-hosts.md#while-a-host-is-away).",
				Fix: "Repair the access, start the machine, or enter a new one in the inventory."},
		}},
		{find: lostAddresses},
		{find: closedRoutes, kinds: []Kind{
			{Code: NotRead, Effects: Unexplained,
				Cause:   "A check has failed, which proves neither health nor damage.",
				Warning: "unless it can hide a problem, as with a member, a backup or the state file",
				Fix:     "Correct the cause, then `status`."},
		}},
		{find: wrongCertificateDir, kinds: []Kind{
			{Code: PKIMissing,
				Cause: "The certificate directory is gone.",
				Fix:   "Get the current one, or `certs recover`."},
			{Code: PKIOutdated, Effects: CoversCertificates,
				Cause:   "The certificate directory has another CA than the hosts.",
				Warning: "if it is [behind the hosts](security.md#an-outdated-copy)",
				Fix:     "Get the current one, or `certs recover`."},
		}},
		{find: unmountedDisks, kinds: []Kind{
			{Code: DiskUnmounted, Effects: LeavesOut, Alerts: []string{"MusterMemberDown"},
				Cause: "The disk of the data is missing.",
				Fix:   "Mount it."},
		}},
		{find: fullDisks, kinds: []Kind{
			{Code: DiskFull, Effects: Degrades, Alerts: []string{"MusterDiskAlmostFull"},
				Cause:   "Less than 512 MiB, or hardly any inodes, are free for the data.",
				Warning: "while writes work",
				Fix:     "Free space."},
		}},
		{find: fullSystemDisks, kinds: []Kind{
			{Code: SystemDiskFull,
				Cause:   "Less than 256 MiB, or hardly any inodes, are free for the certificates or the scheduled snapshots.",
				Warning: "unless a repair needs the space",
				Fix:     "Free space."},
		}},
		{find: hangingDisks, kinds: []Kind{
			{Code: DiskHangs, Effects: Degrades | LeavesOut,
				Cause:   "A write to the disk has not ended for 3 s.",
				Warning: "while the member serves",
				Fix:     "Check the disk."},
		}},
		{find: interruptedOperation, kinds: []Kind{
			{Code: Interrupted, Effects: KeepsLedger,
				Cause: "A restore, recovery or adoption was interrupted [while the members were stopped](restore.md#an-interrupted-restore).",
				Fix:   "the same command, `restore --abort` or `adopt --undo`"},
		}},
		{find: unfitHosts, hiddenBy: by(anywhere(Interrupted)), kinds: []Kind{
			{Code: HostUnfit,
				Cause: "`apply` would refuse the host, as for a missing command, a login without sudo, or a new member [in " +
					"memory](requirements.md#hosts).",
				Warning: "unless a repair needs the host",
				Fix:     "as the finding says"},
		}},
		{find: leftBehind, kinds: []Kind{
			{Code: LeftRunning,
				Cause: "A member of a replaced cluster runs on a machine outside the inventory.",
				Fix:   "Turn it off."},
		}},
		{find: rebuild, stage: rebuilding,
			hiddenBy: by(byOfflineWorkstation, onlyFor(MemberStopped, problemOnSameHost), anywhere(Interrupted)), kinds: []Kind{
				{Code: HistoryDiffers, Effects: LostWrites | DoubtsHistory | KeepsLedger, Alerts: []string{"MusterHistoriesDiffer"},
					Cause: "Members have different writes at the same position.",
					Fix:   "`recover --from`, or `restore --history`"},
				{Code: SetBack, Effects: LostWrites | DoubtsHistory | KeepsLedger, Alerts: []string{"MusterClusterBehindBackup"},
					Cause: "All members lack writes that the continuous backup or the workstation has seen.",
					Fix:   "`restore`, or `recover --from`"},
				{Code: MajorityLost, Effects: LostQuorum | MayHaveExisted, Alerts: []string{"MusterQuorumLost"},
					Cause: "Too few members have the data.",
					Fix: "Bring the machines back, or `recover`; `restore` if a backup has more. A backup location that does not answer comes first: " +
						"it may have newer writes."},
				{Code: DataLost, Effects: LostQuorum | Existed | MayHaveExisted, Alerts: []string{"MusterQuorumLost"},
					Cause: "No host has usable data.",
					Fix:   "`restore`"},
			}},
		{find: expiredCertificates, stage: repair, hiddenBy: by(onlyFor(MemberStopped, problemOnSameHost), noPKI), kinds: []Kind{
			{Code: CertificatesExpired, Effects: CoversCertificates | StopsSigning,
				Cause: "Certificates have expired on hosts, or only on the workstation.",
				Fix:   "`certs renew`; for the CA or without its key `certs rotate-ca`"},
		}},
		{find: closedPorts, stage: repair, kinds: []Kind{
			{Code: PortClosed, Alerts: []string{"MusterNoLeader"},
				Cause: "A host cannot use the peer port of another one: its name is unknown or loopback there, a firewall refuses or " +
					"drops the connection, large packets are lost, or another machine answers.",
				Warning: "while the open connections last",
				Fix:     "as the finding says"},
		}},
		{find: authDenied, stage: repair, kinds: []Kind{
			{Code: AuthDenied, Alerts: []string{"MusterBackupOld"},
				Cause: "[Authentication](security.md#users-and-roles) is on, and refuses muster's user.",
				Fix:   "`ctl`, to add that user with the role root"},
		}},
		{find: cannotStart, stage: repair, hiddenBy: by(problemOnSameHost), kinds: []Kind{
			{Code: KubeletStopped, Effects: ShowsChanges | NoRestart | Degrades, Alerts: []string{"MusterMemberDown"},
				Cause:   "The kubelet of a stacked member does not run.",
				Warning: "while the member does",
				Fix:     "`exec`, to start it"},
			{Code: PortTaken, Alerts: []string{"MusterMemberDown"},
				Cause:   "Another process listens at a port of the member.",
				Warning: "if an enabled etcd would take one at the next boot",
				Fix:     "Stop that process; for a unit `systemctl disable --now`."},
			{Code: CannotStart, Alerts: []string{"MusterMemberDown"},
				Cause: "The account of the member is gone, or a file that it needs is missing or closed to it.",
				Fix:   "`apply`"},
		}},
		{find: missingImages, stage: repair, hiddenBy: by(problemOnSameHost)},
		{find: stoppedMembers, stage: repair, hiddenBy: by(problemOnSameHost), kinds: []Kind{
			{Code: MemberStopped, Alerts: []string{"MusterMemberDown"},
				Cause: "The unit does not run.",
				Fix:   "`apply`"},
		}},
		{find: silentUnlistedMembers, stage: repair},
		{find: wrongData, stage: repair, kinds: []Kind{
			{Code: DataDiffers, Effects: Healed, Alerts: []string{"MusterCorruptAlarm", "MusterWrongData"},
				Cause: "The keys of a member differ from those of the others or from their sums, or the alarm CORRUPT is raised.",
				Fix: "`replace`, after stopping an etcd that keeps the others from starting; " +
					"`recover --from` if [no majority agrees](guarantees.md#data-inconsistency)"},
		}},
		{find: uncomparedKeys, stage: repair, kinds: []Kind{
			{Code: NotCompared, Effects: DoubtsHistory,
				Cause: "A member's hash or history could not be read.",
				Fix:   "`status`"},
		}},
		{find: removedHosts, stage: repair},
		{find: lostMembers, stage: repair, kinds: []Kind{
			{Code: MemberEmptied, Effects: LostMember | LeavesOut, Alerts: []string{"MusterMemberDown"},
				Cause: "The data of a member is gone.",
				Fix:   "`replace`"},
			{Code: MemberDamaged, Effects: LostMember | LeavesOut | Healed, Alerts: []string{"MusterMemberDown"},
				Cause: "A file of a member is damaged.",
				Fix:   "`replace`"},
			{Code: MemberForeign, Effects: LostMember | LeavesOut, Alerts: []string{"MusterMemberDown"},
				Cause: "The data is of another member, a removed one, a replaced cluster, or a restore that has ended without this host.",
				Fix:   "`replace`; `remove` if that was interrupted"},
		}},
		{find: uninstalledMembers, stage: repair, hiddenBy: by(problemOnSameHost)},
		{find: distrustingHosts, stage: repair, hiddenBy: by(problemOnSameHost, noPKI), kinds: []Kind{
			{Code: CertificateWrong,
				Cause: "A host has missed a CA rotation. `doctor` and `certs check` also check each certificate.",
				Fix:   "`apply`"},
		}},
		{find: changedAddresses, stage: repair, kinds: []Kind{
			{Code: AddressChanged,
				Cause: "A host has another address than the cluster knows.",
				Fix:   "`apply`; for a majority `recover`"},
		}},
		{find: unusableAddresses, stage: repair, hiddenBy: by(problemOnSameHost)},
		{find: noSpace, stage: repair, kinds: []Kind{
			{Code: NoSpace, Alerts: []string{"MusterNoSpaceAlarm"},
				Cause: "The alarm NOSPACE is raised.",
				Fix:   "Make room; with etcd also `ctl -- defrag`. If the alarm remains, `ctl -- alarm disarm`."},
		}},
		{find: differentMemberLists, stage: repair,
			hiddenBy: by(anywhere(MemberEmptied, MemberDamaged, MemberForeign, AddressChanged, MembersDiffer)), kinds: []Kind{
				{Code: MembersDiffer, Effects: WrongHosts,
					Cause: "The member list differs from the inventory.",
					Fix:   "`apply`; if a member is missing in the inventory, get the current one"},
			}},
		{find: refusedMembers, stage: repair},
		{find: failingMembers, stage: repair, hiddenBy: by(problemOnSameHost, noCertificates, anywhere(PortClosed)), kinds: []Kind{
			{Code: MemberStarting,
				Cause: "The member does not serve yet: it started less than 30 s ago, or is receiving its data from the leader.",
				Fix:   "Wait, and run `status` again."},
			{Code: MemberFailing, Effects: Unexplained, Alerts: []string{"MusterMemberDown", "MusterNoLeader"},
				Cause: "The member does not serve, for none of these causes.",
				Fix:   "`apply` if that changes something; a restart if it hangs; `replace` if it fails on its data; otherwise `logs`"},
		}},
		{find: waitingMembers, stage: repair, hiddenBy: by(anyProblem, anywhere(PortClosed))},
		{find: unreadHistory, stage: repair},
		{find: missingKey, stage: repair, hiddenBy: by(anywhere(CertificatesExpired))},
		{find: refusedPods, stage: repair, kinds: []Kind{
			{Code: PodRefused, Effects: ShowsChanges,
				Cause: "The kubelet has refused a static pod, usually because the [requests](sizing.md#requests-and-limits) do not fit " +
					"together.",
				Warning: "unless it is the member, the kube-apiserver, the controller manager or the scheduler",
				Fix:     "Lower the requests, and `apply`; or correct what the kubelet names, and restart it."},
		}},
		{find: brokenAPIServers, stage: repair, hiddenBy: by(anyProblem, noCertificates), kinds: []Kind{
			{Code: APIServerLockedOut,
				Cause: "The members serve, but a kube-apiserver cannot use them, or lacks a file for its next connection.",
				Fix:   "`certs renew`, `apply` or `doctor`, by the cause"},
			{Code: APIServerOutdated, Effects: ShowsChanges,
				Cause: "A kube-apiserver started before its CA file changed, its `--etcd-servers` differs from the members, or its next " +
					"start lacks a file or has other flags.",
				Warning: alwaysWarning,
				Fix:     "`apply`; for a systemd unit, set the printed flag"},
			{Code: APIServerNotReady, Effects: ShowsChanges,
				Cause: "A kube-apiserver has no process, keeps crashing, renews no lease, cannot reach a member or the cluster for its " +
					"events, or is not ready.",
				Warning: "unless no kube-apiserver can write",
				Fix:     "Correct what the quoted error names."},
		}},
		{find: apiServersBesideProblem, stage: repair, hiddenBy: by(noCertificates, byFindingOnAPIServers)},
		{find: lostKubernetes, stage: repair, kinds: []Kind{
			{Code: KubernetesLost, Effects: ShowsChanges | FailsJob,
				Cause: "The [Kubernetes that the cluster held](runbook.md#all-objects-are-gone) was deleted, or a kube-apiserver has " +
					"another `--etcd-prefix`.",
				Fix: "`restore`, or correct the flag; `status --accept-new-kubernetes` if it is intended"},
		}},
		{find: conflictingUnits, stage: repair, hiddenBy: by(problemOnSameHost)},
		{find: wouldNotStart, stage: repair,
			hiddenBy: by(problemOnSameHost, onlyFor(KubeletStopped, onSameHost(KubeletStopped))), kinds: []Kind{
				{Code: WouldNotStart, Effects: ShowsChanges | NoRestart | Degrades,
					Cause: "The member runs, but its unit is disabled, it lacks its binary, its account or a file, or a trial of its start " +
						"fails. Do not reboot the host.",
					Warning: alwaysWarning,
					Fix:     "`apply`"},
			}},
		{find: growthLimited, stage: repair, kinds: []Kind{
			{Code: GrowthLimited, Alerts: []string{"MusterGrowthLimited"},
				Cause:   "The growth of one resource is refused.",
				Warning: alwaysWarning,
				Fix:     "Stop its client and delete objects, or compact."},
		}},
		{find: quotaAlmostFull, stage: repair, hiddenBy: by(anywhere(NoSpace, GrowthLimited)), kinds: []Kind{
			{Code: QuotaAlmostFull, Alerts: []string{"MusterDatabaseAlmostFull"},
				Cause:   "At least 80% of the quota is in use.",
				Warning: alwaysWarning,
				Fix:     "Compact, or raise the quota."},
		}},
		{find: blockedWrites, hiddenBy: by(anywhere(Interrupted, WritesBlocked)), kinds: []Kind{
			{Code: WritesBlocked, Alerts: []string{"MusterCorruptAlarm"},
				Cause: "`recover`, `reset` or a migration to another server has blocked writes, and was killed.",
				Fix:   "the same command, or `ctl -- alarm disarm`"},
		}},
		{find: backupDirs, kinds: []Kind{
			{Code: BackupNotShared, Effects: PassesDoctor, Alerts: []string{"MusterBackupNotShared"},
				Cause:   "A host sees another directory at `backup.to` than the others, or none.",
				Warning: "unless its member leads",
				Fix:     "Mount the file server there, and restart the member."},
		}},
		{find: failedSnapshots},
		{find: brokenBackups, kinds: []Kind{
			{Code: BackupBroken, Alerts: []string{"MusterContinuousBackupBehind", "MusterContinuousBackupDamaged"},
				Cause:   "The continuous backup is 30 intervals late or cannot be restored, or a scheduled snapshot has failed.",
				Warning: "if it is not verified, has lost an object, lacks a recent snapshot, or cannot delete",
				Fix:     "`logs`"},
		}},
		{find: starvedMembers, kinds: []Kind{
			{Code: SlowProcessor, Effects: Degrades, Alerts: []string{"MusterSlowWrites"},
				Cause: "The member is [much slower than the others](guarantees.md#slow-members) or has slow fsyncs, because it waits for " +
					"a CPU.",
				Warning: alwaysWarning,
				Fix:     "Stop or limit other programs."},
		}},
		{find: slowDisks, kinds: []Kind{
			{Code: SlowDisk, Effects: Degrades, Alerts: []string{"MusterSlowDisk", "MusterSlowWrites"},
				Cause: "The median of the latest fsyncs takes 100 ms, or 25 ms and ten times as long as on another member. If the others " +
					"are fast, [they take over](guarantees.md#slow-members).",
				Warning: alwaysWarning,
				Fix:     "`doctor`"},
		}},
		{find: packetLoss, kinds: []Kind{
			{Code: LossyNetwork,
				Cause:   "A link between two members is losing 5% or more of its packets.",
				Warning: alwaysWarning,
				Fix:     "Check the interface, the cable and the switch port of the host."},
		}},
		{find: laggingMembers, hiddenBy: by(onSameHost(MemberLags)), kinds: []Kind{
			{Code: MemberLags, Effects: Degrades | Unexplained,
				Cause:   "The member is 5 s or more behind the leader.",
				Warning: "while it serves",
				Fix:     "`doctor`"},
		}},
		{find: slowWrites, hiddenBy: by(anywhere(DiskHangs, SlowProcessor, SlowDisk, MemberLags)), kinds: []Kind{
			{Code: SlowNetwork, Alerts: []string{"MusterSlowWrites"},
				Cause:   "A member waits 400 ms for a majority, or `doctor` finds a round trip too slow for the timeouts.",
				Warning: alwaysWarning,
				Fix:     "`doctor`"},
		}},
		{find: crashedMembers, kinds: []Kind{
			{Code: MemberRestarted, Effects: Degrades,
				Cause:   "The member has crashed within the last hour.",
				Warning: "below three crashes in ten minutes",
				Fix:     "`logs`"},
		}},
		{find: frequentElections, kinds: []Kind{
			{Code: FrequentElections, Alerts: []string{"MusterLeaderChanges"},
				Cause:   "The leader has changed 4 times in 15 minutes.",
				Warning: alwaysWarning,
				Fix:     "`doctor`"},
		}},
		{find: secondManifests, kinds: []Kind{
			{Code: SecondManifest, Effects: Overrides,
				Cause: "A copy such as `etcd.yaml.bak` or `kube-apiserver.yaml.old` lies beside a manifest, and the kubelet may run it. " +
					"While a copy of the member's manifest differs from it, `apply` exits with 1.",
				Warning: alwaysWarning,
				Fix:     "`exec`, to move it away"},
		}},
		{find: settingsDrift, hiddenBy: by(anywhere(Interrupted)), kinds: []Kind{
			{Code: SettingsDiffer, Effects: ShowsChanges | Overrides,
				Cause:   "The flags in effect differ from the inventory. While a systemd drop-in overrides them, `apply` exits with 1.",
				Warning: alwaysWarning,
				Fix:     "`plan`; move the settings of a drop-in to the inventory"},
		}},
		{find: installationDiffers, stage: repair, hiddenBy: by(problemOnSameHost, onSameHost(WouldNotStart), noPKI), kinds: []Kind{
			{Code: InstallationDiffers, Effects: ShowsChanges,
				Cause: "A file or a timer of the installation is missing, changed or not in effect. `doctor` also reports mixed " +
					"versions, and half an installation.",
				Warning: alwaysWarning,
				Fix:     "`apply`"},
		}},
		{find: readOnlyRoots, kinds: []Kind{
			{Code: ReadOnlyRoot,
				Cause:   "The file system of `/etc` is read-only, usually after an error of the disk. The next renewal will fail.",
				Warning: alwaysWarning,
				Fix:     "Repair the disk, and mount it writable."},
		}},
		{find: noRestarts, kinds: []Kind{
			{Code: RestartOff,
				Cause:   "A drop-in keeps systemd from starting the member again after a crash.",
				Warning: alwaysWarning,
				Fix:     "Delete `Restart=` there."},
		}},
		{find: deadEndpoints, kinds: []Kind{
			{Code: EndpointDead,
				Cause:   "A kube-apiserver is ready, but no control-plane node reaches one at the `controlPlaneEndpoint`.",
				Warning: alwaysWarning,
				Fix:     "Repair the load balancer, the virtual IP or the DNS name."},
		}},
		{find: newDataDirs, kinds: []Kind{
			{Code: DataDirChanged,
				Cause:   "The inventory has a [new data directory](hosts.md#move-the-data).",
				Warning: alwaysWarning,
				Fix:     "`apply`"},
		}},
		{find: relatedClusters, kinds: []Kind{
			{Code: IsCopy, Effects: NotForDoctor,
				Cause:   "The cluster is a [copy](restore.md#a-drill-or-staging) without a continuous backup.",
				Warning: alwaysWarning,
				Fix:     "Set another `backup.to`."},
		}},
		{find: expiringCertificates, hiddenBy: by(noCertificates), kinds: []Kind{
			{Code: CertificatesExpire, Effects: CoversCertificates, Alerts: []string{"MusterCertificateExpires"},
				Cause:   "A certificate [expires soon](rules-certificates.md#thresholds).",
				Warning: alwaysWarning,
				Fix:     "`certs renew`; for the CA `certs rotate-ca`"},
		}},
		{find: keyAway, hiddenBy: by(anywhere(CAKeyMissing, PKIOutdated, CertificatesExpired, CertificatesExpire)), kinds: []Kind{
			{Code: CAKeyMissing, Effects: StopsSigning | Ignorable | FailsJob,
				Cause:   "The CA key is not there.",
				Warning: "until a repair needs a new certificate",
				Fix:     "Put it back, or `certs rotate-ca`."},
		}},
		{find: outlivedCertificates, hiddenBy: by(noCertificates, anywhere(CertificatesExpire, CAKeyMissing)), kinds: []Kind{
			{Code: NoRenewal, Effects: Ignorable,
				Cause: "Nothing renews the certificates. `status` reports that only if they expire over 30 days before that of a " +
					"kube-apiserver, as after a plain `kubeadm upgrade`.",
				Warning: alwaysWarning,
				Fix:     "`certs renew --all`, and [schedule the renewal](certificates.md#renew-unattended)."},
		}},
		{find: overdueRenewal, hiddenBy: by(noCertificates, anywhere(CertificatesExpire, CAKeyMissing, NoRenewal)), kinds: []Kind{
			{Code: RenewalOverdue,
				Cause:   "The certificates of the members have been due for eight days, so no job renews them.",
				Warning: alwaysWarning,
				Fix:     "`certs renew`, and [schedule the renewal](certificates.md#renew-unattended)."},
		}},
		{find: servingCertificates, kinds: []Kind{
			{Code: APIServerExpires,
				Cause:   "The certificate that a kube-apiserver shows to its clients expires within 30 days. kubeadm's last one year.",
				Warning: alwaysWarning,
				Fix:     "`exec`, to renew them and restart the pods; with `kubernetes.renewCertificates`, `certs renew`"},
		}},
		{find: versionSkew, kinds: []Kind{
			{Code: VersionSkew,
				Cause:   "The static pods of the control plane have different versions, as after an interrupted upgrade of Kubernetes.",
				Warning: alwaysWarning,
				Fix:     "The script of `kubeadm upgrade`."},
		}},
		{find: diskPressure, kinds: []Kind{
			{Code: DiskPressure, Effects: FailsJob,
				Cause:   "A disk with files of muster is close to the limit at which the kubelet evicts pods.",
				Warning: alwaysWarning,
				Fix:     "Free space."},
		}},
		{find: snapshotRoom, hiddenBy: by(onSameHost(DiskFull, SystemDiskFull)), kinds: []Kind{
			{Code: NoSnapshotRoom, Effects: FailsJob,
				Cause: "The next scheduled snapshots would not leave [enough of their disk](rules-backup.md#scheduled-snapshots) free, " +
					"so they fail.",
				Warning: alwaysWarning,
				Fix:     "Free space, or change `backup.directory`."},
		}},
		{find: handedOutKeys, hiddenBy: by(noCertificates), kinds: []Kind{
			{Code: KeyHandedOut,
				Cause:   "An earlier `monitoring` has written a key that can read and delete all data, and the members trust it.",
				Warning: alwaysWarning,
				Fix:     "`monitoring`, and give the files to Prometheus; then `certs rotate-ca`."},
		}},
		{find: outdatedExports, hiddenBy: by(sameCommand, noCertificates), kinds: []Kind{
			{Code: CopyOutdated, Effects: FailsJob,
				Cause: "An [exported certificate](certificates.md#keep-exported-certificates-valid) is due, or is from before a change " +
					"of the CA.",
				Warning: alwaysWarning,
				Fix:     "`certs export` or `monitoring`; give the files to the client."},
		}},
		{find: clientCertificates, hiddenBy: by(noCertificates), kinds: []Kind{
			{Code: ClientExpires, Effects: FailsJob, Alerts: []string{"MusterClientCertificateExpires"},
				Cause: "A client presents a certificate to musterd that [expires soon](rules-certificates.md#thresholds), or has " +
					"expired.",
				Warning: alwaysWarning,
				Fix:     "Give it a new one."},
		}},
		{find: unparsableCertificates, kinds: []Kind{
			{Code: ClientUnparsable,
				Cause: "musterd has refused a client in the last ten minutes, because it cannot parse its certificate, " +
					"such as one with the address `::ffff:127.0.0.1`.",
				Warning: alwaysWarning,
				Fix:     "Give it a new one."},
		}},
		{find: behindHosts, hiddenBy: by(noPKI)},
		{find: kubernetesKeys, hiddenBy: by(noPKI), kinds: []Kind{
			{Code: KubernetesKeysDiffer, Effects: ShowsChanges,
				Cause: "The [control-plane keys](kubernetes.md#save-the-keys-of-kubernetes) on a node are not the saved ones, " +
					"or the saved ones are not encrypted like the CA key.",
				Warning: "unless stored Secrets need a key that the node lacks",
				Fix:     "`apply`; after a plain `kubeadm init`, [put the saved keys back](cluster-down.md#a-lost-control-plane)"},
		}},
		{find: unfinishedOperation, hiddenBy: by(anyProblem, anywhere(Interrupted, WritesBlocked)), kinds: []Kind{
			{Code: NotFinished,
				Cause:   "A restore, recovery or adoption was interrupted before it stopped the members, or after it started the new ones.",
				Warning: "unless Kubernetes may still need its restart",
				Fix:     "`apply`; for an adoption `adopt`"},
		}},
		{find: unfinishedBesideProblem, hiddenBy: by(anywhere(Interrupted, WritesBlocked, NotFinished))},
		{find: apiServersInOutage, stage: anyCluster, hiddenBy: by(anywhere(CertificatesExpired), byFindingOnAPIServers)},
		{find: unreadAPIServersInOutage, stage: anyCluster,
			hiddenBy: by(anywhere(CertificatesExpired), onSameHost(HostUnreachable, APIServerNotReady))},
		{find: unexplainedOutage, stage: anyCluster, hiddenBy: by(anyProblem)},
		{find: failedReads, stage: anyCluster, hiddenBy: by(explainsFailedRead, byOfflineWorkstation)},
		{find: skippedDataChecks, stage: anyCluster},
		{find: unexplainedMembers, stage: anyCluster, hiddenBy: by(anyProblem)},
		{find: remainingAccess, stage: anyCluster, kinds: []Kind{
			{Code: AccessRemains,
				Cause:   "A [removed person](security.md#remove-a-person) still has keys that work.",
				Warning: alwaysWarning,
				Fix:     "`apply`, then `certs rotate-ca`; rotate the control-plane keys that the finding names"},
			{Code: RotationUnfinished,
				Cause:   "A CA rotation has not ended.",
				Warning: alwaysWarning,
				Fix:     "`certs rotate-ca`"},
		}},
		// The active measurements of doctor, and the open points after the first apply.
		{kinds: []Kind{
			{Code: HostLocked, Only: Doctor,
				Cause: "Another command of muster works on the host.",
				Fix:   "Wait for it."},
			{Code: OldInstaller, Only: Doctor,
				Cause: "kubeadm, or the installer of an adopted etcd, could start that etcd again.",
				Fix:   "`apply`"},
			{Code: SnapshotMissing, Only: Doctor, Alerts: []string{"MusterBackupOld"},
				Cause: "A host has no scheduled snapshot, although one was due.",
				Fix:   "Start the unit of the snapshots."},
			{Code: SnapshotOld, Only: Doctor, Alerts: []string{"MusterBackupOld"},
				Cause: "The newest scheduled snapshot of a host is overdue.",
				Fix:   "Start the unit of the snapshots."},
			{Code: PacketsLost, Only: Doctor,
				Cause: "The network loses large packets.",
				Fix:   "Correct the MTU."},
			{Code: DistantLeader, Only: Doctor, Effects: PassesDoctor,
				Cause:   "The leader of an etcd is [far from a quorum](sizing.md#network), and another member is near one.",
				Warning: alwaysWarning,
				Fix:     "`ctl -- move-leader`"},
			{Code: ShortTimeouts, Only: Doctor,
				Cause: "The timeouts are too short for the disks or the network.",
				Fix:   "Set the proposed timeouts."},
			{Code: NotChecked, Only: Doctor,
				Cause:   "A check or a measurement was not possible.",
				Warning: "unless it leaves a disk, the network, the binaries, the snapshots or a kube-apiserver's connection unchecked",
				Fix:     "Correct the cause, then `doctor`."},
			{Code: NoRemoteBackup, Only: Doctor, Effects: Ignorable,
				Cause:   "No backup is known to be off the hosts.",
				Warning: alwaysWarning,
				Fix:     "Set `backup.to`."},
			{Code: NoKubernetesKeys, Only: Doctor, Effects: Ignorable,
				Cause:   "The [control-plane keys](kubernetes.md#save-the-keys-of-kubernetes) are not saved yet, so a backup does not bring it back.",
				Warning: alwaysWarning,
				Fix:     "`apply`, when the control plane runs."},
			{Code: CAKeyCopy, Only: Apply, Effects: Ignorable,
				Cause:   "The only copy of the CA key is in the certificate directory.",
				Warning: alwaysWarning,
				Fix:     "Copy the certificate directory."},
			{Code: NoAlerts, Only: Apply, Effects: Ignorable,
				Cause:   "No alert reports a failed member.",
				Warning: alwaysWarning,
				Fix:     "`monitoring`"},
		}},
	}
}
