version: "2"
linters:
  default: none
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - copyloopvar
    - depguard
    - durationcheck
    - errcheck
    - errorlint
    - forbidigo
    - gochecknoinits
    - govet
    - ineffassign
    - makezero
    - misspell
    - nilerr
    - nolintlint
    - revive
    - rowserrcheck
    - staticcheck
    - unconvert
    - unused
    - usestdlibvars
    - wastedassign
  settings:
    depguard:
      rules:
        installer:
          files: ["**/provision/**", "**/pki/**", "**/templates/**", "**/cmd/muster/**"]
          deny:
            - pkg: muster/kvserver
              desc: the installer and the server share etcd's API and flags, not code
        server:
          files: ["**/kvserver/**", "**/cmd/musterd/**"]
          deny:
            - pkg: muster/provision
              desc: the installer and the server share etcd's API and flags, not code
            - pkg: muster/pki
              desc: the installer and the server share etcd's API and flags, not code
            - pkg: muster/templates
              desc: the installer and the server share etcd's API and flags, not code
        product:
          files: ["$all", "!**/kvserver/test/**", "!**/provision/internal/testenv/**"]
          deny:
            - pkg: muster/kvserver/test
              desc: only tests import the support of tests
            - pkg: muster/provision/internal/testenv
              desc: only tests import the support of tests
        logging:
          files: ["$all"]
          deny:
            - pkg: log$
              desc: log through an injected *slog.Logger
        # The layers of docs/architecture.md. Each rule keeps the layers below one layer from importing it.
        below-installer-commands:
          files: [
            "**/provision/*.go", "**/provision/simulated/*.go", "**/provision/simulated/oldetcd/*.go", "**/provision/step/*.go",
            "**/provision/practice/*.go", "**/provision/practice/oldetcd/*.go", "**/provision/adoption/*.go", "**/provision/rotation/*.go",
            "**/provision/recovery/*.go", "**/provision/restore/*.go", "**/provision/removal/*.go", "**/provision/mesh/*.go",
            "**/provision/internal/checkup/*.go", "**/provision/internal/backupstore/*.go", "**/provision/internal/copies/*.go",
            "**/provision/converge/*.go", "**/provision/apiserver/*.go", "**/provision/membership/*.go", "**/provision/install/*.go",
            "**/provision/internal/kubeadm/*.go",
            "**/provision/internal/olddata/*.go",
            "**/provision/internal/firewall/*.go",
            "**/provision/service/*.go", "**/provision/preflight/*.go", "**/provision/engine/*.go", "**/provision/plan/*.go",
            "**/provision/observed/*.go", "**/provision/desired/*.go", "**/provision/runner/*.go", "**/provision/found/*.go",
            "**/provision/internal/diagnosis/*.go", "**/provision/internal/ledger/*.go", "**/provision/internal/backupdir/*.go",
            "**/provision/internal/census/*.go",
            "**/provision/inventory/*.go", "**/provision/remote/*.go", "**/provision/member/*.go", "**/pki/*.go", "**/provision/archive/*.go",
            "**/provision/snapshot/*.go", "**/provision/image/*.go", "**/provision/journal/*.go", "**/provision/probe/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/internal/datadir/*.go", "**/provision/internal/startguard/*.go", "**/templates/*.go", "**/provision/calendar/*.go",
            "**/provision/etcdversion/*.go", "**/provision/pemfile/*.go", "**/provision/serverflag/*.go", "**/provision/shellword/*.go",
            "**/provision/yamledit/*.go", "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/cmd/muster$, desc: it is in a higher layer}
            - {pkg: muster/cmd/musterctl$, desc: it is in a higher layer}
            - {pkg: muster/cmd/musterctl/ctlv2$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/atomicfile$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/backups$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/certificates$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/inventories$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/output$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/kubeobject$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/partial$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/procedure$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/top$, desc: it is in a higher layer}
            - {pkg: muster/cmd/muster/internal/usage$, desc: it is in a higher layer}
        below-installer-go-api:
          files: [
            "**/provision/adoption/*.go", "**/provision/rotation/*.go", "**/provision/recovery/*.go", "**/provision/restore/*.go",
            "**/provision/removal/*.go", "**/provision/mesh/*.go", "**/provision/internal/checkup/*.go",
            "**/provision/internal/backupstore/*.go", "**/provision/internal/copies/*.go", "**/provision/converge/*.go",
            "**/provision/apiserver/*.go", "**/provision/membership/*.go", "**/provision/install/*.go", "**/provision/service/*.go",
            "**/provision/internal/kubeadm/*.go",
            "**/provision/internal/olddata/*.go",
            "**/provision/internal/firewall/*.go",
            "**/provision/preflight/*.go", "**/provision/engine/*.go", "**/provision/plan/*.go", "**/provision/observed/*.go",
            "**/provision/desired/*.go", "**/provision/runner/*.go", "**/provision/found/*.go", "**/provision/internal/diagnosis/*.go",
            "**/provision/internal/ledger/*.go", "**/provision/internal/backupdir/*.go", "**/provision/internal/census/*.go", "**/provision/inventory/*.go",
            "**/provision/remote/*.go", "**/provision/member/*.go", "**/pki/*.go", "**/provision/archive/*.go", "**/provision/snapshot/*.go",
            "**/provision/image/*.go", "**/provision/journal/*.go", "**/provision/probe/*.go", "**/provision/internal/datadir/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/internal/startguard/*.go", "**/templates/*.go", "**/provision/calendar/*.go", "**/provision/etcdversion/*.go",
            "**/provision/pemfile/*.go", "**/provision/serverflag/*.go", "**/provision/shellword/*.go", "**/provision/yamledit/*.go",
            "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision$, desc: it is in a higher layer}
            - {pkg: muster/provision/simulated$, desc: it is in a higher layer}
            - {pkg: muster/provision/simulated/oldetcd$, desc: it is in a higher layer}
            - {pkg: muster/provision/step$, desc: it is in a higher layer}
            - {pkg: muster/provision/practice$, desc: it is in a higher layer}
            - {pkg: muster/provision/practice/oldetcd$, desc: it is in a higher layer}
        below-installer-operations:
          files: [
            "**/provision/converge/*.go", "**/provision/apiserver/*.go", "**/provision/membership/*.go", "**/provision/install/*.go",
            "**/provision/internal/kubeadm/*.go",
            "**/provision/internal/olddata/*.go",
            "**/provision/internal/firewall/*.go",
            "**/provision/service/*.go", "**/provision/preflight/*.go", "**/provision/engine/*.go", "**/provision/plan/*.go",
            "**/provision/observed/*.go", "**/provision/desired/*.go", "**/provision/runner/*.go", "**/provision/found/*.go",
            "**/provision/internal/diagnosis/*.go", "**/provision/internal/ledger/*.go", "**/provision/internal/backupdir/*.go",
            "**/provision/internal/census/*.go",
            "**/provision/inventory/*.go", "**/provision/remote/*.go", "**/provision/member/*.go", "**/pki/*.go", "**/provision/archive/*.go",
            "**/provision/snapshot/*.go", "**/provision/image/*.go", "**/provision/journal/*.go", "**/provision/probe/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/internal/datadir/*.go", "**/provision/internal/startguard/*.go", "**/templates/*.go", "**/provision/calendar/*.go",
            "**/provision/etcdversion/*.go", "**/provision/pemfile/*.go", "**/provision/serverflag/*.go", "**/provision/shellword/*.go",
            "**/provision/yamledit/*.go", "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision/adoption$, desc: it is in a higher layer}
            - {pkg: muster/provision/rotation$, desc: it is in a higher layer}
            - {pkg: muster/provision/recovery$, desc: it is in a higher layer}
            - {pkg: muster/provision/restore$, desc: it is in a higher layer}
            - {pkg: muster/provision/removal$, desc: it is in a higher layer}
            - {pkg: muster/provision/mesh$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/checkup$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/backupstore$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/copies$, desc: it is in a higher layer}
        below-installer-steps:
          files: [
            "**/provision/engine/*.go", "**/provision/plan/*.go", "**/provision/observed/*.go", "**/provision/desired/*.go",
            "**/provision/runner/*.go", "**/provision/found/*.go", "**/provision/internal/diagnosis/*.go",
            "**/provision/internal/ledger/*.go", "**/provision/internal/backupdir/*.go", "**/provision/internal/census/*.go", "**/provision/inventory/*.go",
            "**/provision/remote/*.go", "**/provision/member/*.go", "**/pki/*.go", "**/provision/archive/*.go", "**/provision/snapshot/*.go",
            "**/provision/image/*.go", "**/provision/journal/*.go", "**/provision/probe/*.go", "**/provision/internal/datadir/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/internal/startguard/*.go", "**/templates/*.go", "**/provision/calendar/*.go", "**/provision/etcdversion/*.go",
            "**/provision/pemfile/*.go", "**/provision/serverflag/*.go", "**/provision/shellword/*.go", "**/provision/yamledit/*.go",
            "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision/converge$, desc: it is in a higher layer}
            - {pkg: muster/provision/apiserver$, desc: it is in a higher layer}
            - {pkg: muster/provision/membership$, desc: it is in a higher layer}
            - {pkg: muster/provision/install$, desc: it is in a higher layer}
            - {pkg: muster/provision/service$, desc: it is in a higher layer}
            - {pkg: muster/provision/preflight$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/olddata$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/kubeadm$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/firewall$, desc: it is in a higher layer}
        below-installer-engine:
          files: [
            "**/provision/plan/*.go", "**/provision/observed/*.go", "**/provision/desired/*.go", "**/provision/runner/*.go",
            "**/provision/found/*.go", "**/provision/internal/diagnosis/*.go", "**/provision/internal/ledger/*.go",
            "**/provision/internal/backupdir/*.go", "**/provision/internal/census/*.go", "**/provision/inventory/*.go", "**/provision/remote/*.go", "**/provision/member/*.go",
            "**/pki/*.go", "**/provision/archive/*.go", "**/provision/snapshot/*.go", "**/provision/image/*.go", "**/provision/journal/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/probe/*.go", "**/provision/internal/datadir/*.go", "**/provision/internal/startguard/*.go", "**/templates/*.go",
            "**/provision/calendar/*.go", "**/provision/etcdversion/*.go", "**/provision/pemfile/*.go", "**/provision/serverflag/*.go",
            "**/provision/shellword/*.go", "**/provision/yamledit/*.go", "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision/engine$, desc: it is in a higher layer}
        below-installer-model:
          files: [
            "**/provision/inventory/*.go", "**/provision/remote/*.go", "**/provision/member/*.go", "**/pki/*.go", "**/provision/archive/*.go",
            "**/provision/snapshot/*.go", "**/provision/image/*.go", "**/provision/journal/*.go", "**/provision/probe/*.go",
            "**/provision/internal/imagestore/*.go",
            "**/provision/internal/datadir/*.go", "**/provision/internal/startguard/*.go", "**/templates/*.go", "**/provision/calendar/*.go",
            "**/provision/etcdversion/*.go", "**/provision/pemfile/*.go", "**/provision/serverflag/*.go", "**/provision/shellword/*.go",
            "**/provision/yamledit/*.go", "**/provision/hint/*.go", "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision/plan$, desc: it is in a higher layer}
            - {pkg: muster/provision/observed$, desc: it is in a higher layer}
            - {pkg: muster/provision/desired$, desc: it is in a higher layer}
            - {pkg: muster/provision/runner$, desc: it is in a higher layer}
            - {pkg: muster/provision/found$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/diagnosis$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/ledger$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/backupdir$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/census$, desc: it is in a higher layer}
        below-installer-access:
          files: [
            "**/templates/*.go", "**/provision/calendar/*.go", "**/provision/etcdversion/*.go", "**/provision/pemfile/*.go",
            "**/provision/serverflag/*.go", "**/provision/shellword/*.go", "**/provision/yamledit/*.go", "**/provision/hint/*.go",
            "**/provision/internal/release/*.go", "**/provision/keyname/*.go"
          ]
          deny:
            - {pkg: muster/provision/inventory$, desc: it is in a higher layer}
            - {pkg: muster/provision/remote$, desc: it is in a higher layer}
            - {pkg: muster/provision/member$, desc: it is in a higher layer}
            - {pkg: muster/pki$, desc: it is in a higher layer}
            - {pkg: muster/provision/archive$, desc: it is in a higher layer}
            - {pkg: muster/provision/snapshot$, desc: it is in a higher layer}
            - {pkg: muster/provision/image$, desc: it is in a higher layer}
            - {pkg: muster/provision/journal$, desc: it is in a higher layer}
            - {pkg: muster/provision/probe$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/datadir$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/startguard$, desc: it is in a higher layer}
            - {pkg: muster/provision/internal/imagestore$, desc: it is in a higher layer}
        below-server-command:
          files: [
            "**/kvserver/*.go", "**/kvserver/salvage/*.go", "**/kvserver/etcdapi/*.go", "**/kvserver/httpapi/*.go",
            "**/kvserver/gateway/*.go", "**/kvserver/v2api/*.go", "**/kvserver/archive/*.go", "**/kvserver/lease/*.go",
            "**/kvserver/lease/leasepb/*.go", "**/kvserver/compaction/*.go", "**/kvserver/corruption/*.go",
            "**/kvserver/corruption/corruptionpb/*.go", "**/kvserver/etcdsnap/*.go", "**/kvserver/token/*.go", "**/kvserver/discovery/*.go",
            "**/kvserver/replica/*.go", "**/kvserver/replica/peerpb/*.go", "**/kvserver/replica/walrepair/*.go",
            "**/kvserver/replica/internal/raftconfig/*.go", "**/kvserver/replica/internal/raftlog/*.go",
            "**/kvserver/replica/internal/snapshotstore/*.go", "**/kvserver/replica/internal/transport/*.go",
            "**/kvserver/replica/internal/jsonrecord/*.go", "**/kvserver/replica/internal/plant/*.go", "**/kvserver/machine/*.go",
            "**/kvserver/machine/auth/*.go", "**/kvserver/watch/*.go", "**/kvserver/metrics/*.go", "**/kvserver/mvcc/*.go",
            "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go", "**/kvserver/clientport/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go", "**/kvserver/tlsfiles/*.go",
            "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/cmd/musterd$, desc: it is in a higher layer}
        below-server-wiring:
          files: [
            "**/kvserver/etcdapi/*.go", "**/kvserver/httpapi/*.go", "**/kvserver/gateway/*.go", "**/kvserver/v2api/*.go",
            "**/kvserver/archive/*.go", "**/kvserver/lease/*.go", "**/kvserver/lease/leasepb/*.go", "**/kvserver/compaction/*.go",
            "**/kvserver/corruption/*.go", "**/kvserver/corruption/corruptionpb/*.go", "**/kvserver/etcdsnap/*.go", "**/kvserver/token/*.go",
            "**/kvserver/discovery/*.go", "**/kvserver/replica/*.go", "**/kvserver/replica/peerpb/*.go", "**/kvserver/replica/walrepair/*.go",
            "**/kvserver/replica/internal/raftconfig/*.go", "**/kvserver/replica/internal/raftlog/*.go",
            "**/kvserver/replica/internal/snapshotstore/*.go", "**/kvserver/replica/internal/transport/*.go",
            "**/kvserver/replica/internal/jsonrecord/*.go", "**/kvserver/replica/internal/plant/*.go", "**/kvserver/machine/*.go",
            "**/kvserver/machine/auth/*.go", "**/kvserver/watch/*.go", "**/kvserver/metrics/*.go", "**/kvserver/mvcc/*.go",
            "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go", "**/kvserver/clientport/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go", "**/kvserver/tlsfiles/*.go",
            "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/salvage$, desc: it is in a higher layer}
        below-server-apis:
          files: [
            "**/kvserver/archive/*.go", "**/kvserver/lease/*.go", "**/kvserver/lease/leasepb/*.go", "**/kvserver/compaction/*.go",
            "**/kvserver/corruption/*.go", "**/kvserver/corruption/corruptionpb/*.go", "**/kvserver/etcdsnap/*.go", "**/kvserver/token/*.go",
            "**/kvserver/discovery/*.go", "**/kvserver/replica/*.go", "**/kvserver/replica/peerpb/*.go", "**/kvserver/replica/walrepair/*.go",
            "**/kvserver/replica/internal/raftconfig/*.go", "**/kvserver/replica/internal/raftlog/*.go",
            "**/kvserver/replica/internal/snapshotstore/*.go", "**/kvserver/replica/internal/transport/*.go",
            "**/kvserver/replica/internal/jsonrecord/*.go", "**/kvserver/replica/internal/plant/*.go", "**/kvserver/machine/*.go",
            "**/kvserver/machine/auth/*.go", "**/kvserver/watch/*.go", "**/kvserver/metrics/*.go", "**/kvserver/mvcc/*.go",
            "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go", "**/kvserver/clientport/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go", "**/kvserver/tlsfiles/*.go",
            "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver/etcdapi$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/httpapi$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/gateway$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/v2api$, desc: it is in a higher layer}
        below-server-services:
          files: [
            "**/kvserver/replica/*.go", "**/kvserver/replica/peerpb/*.go", "**/kvserver/replica/walrepair/*.go",
            "**/kvserver/replica/internal/raftconfig/*.go", "**/kvserver/replica/internal/raftlog/*.go",
            "**/kvserver/replica/internal/snapshotstore/*.go", "**/kvserver/replica/internal/transport/*.go",
            "**/kvserver/replica/internal/jsonrecord/*.go", "**/kvserver/replica/internal/plant/*.go", "**/kvserver/machine/*.go",
            "**/kvserver/machine/auth/*.go", "**/kvserver/watch/*.go", "**/kvserver/metrics/*.go", "**/kvserver/mvcc/*.go",
            "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go", "**/kvserver/clientport/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go", "**/kvserver/tlsfiles/*.go",
            "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver/archive$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/lease$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/lease/leasepb$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/compaction$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/corruption$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/corruption/corruptionpb$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/etcdsnap$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/token$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/discovery$, desc: it is in a higher layer}
        below-server-replication:
          files: [
            "**/kvserver/machine/*.go", "**/kvserver/machine/auth/*.go", "**/kvserver/watch/*.go", "**/kvserver/metrics/*.go",
            "**/kvserver/mvcc/*.go", "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/clientport/*.go", "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go",
            "**/kvserver/tlsfiles/*.go", "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver/replica$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/peerpb$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/walrepair$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/raftconfig$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/raftlog$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/snapshotstore$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/transport$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/jsonrecord$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/replica/internal/plant$, desc: it is in a higher layer}
        below-server-state:
          files: [
            "**/kvserver/mvcc/*.go", "**/kvserver/v2tree/*.go", "**/kvserver/v2tree/v2pb/*.go", "**/kvserver/internal/lineage/*.go",
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/clientport/*.go", "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go",
            "**/kvserver/tlsfiles/*.go", "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver/machine$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/machine/auth$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/watch$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/metrics$, desc: it is in a higher layer}
        below-server-stores:
          files: [
            "**/kvserver/internal/boltfile/*.go",
            "**/kvserver/internal/objectstore/*.go",
            "**/kvserver/internal/progress/*.go",
            "**/kvserver/clientport/*.go", "**/kvserver/peerport/*.go", "**/kvserver/rpcserver/*.go", "**/kvserver/sockets/*.go",
            "**/kvserver/tlsfiles/*.go", "**/kvserver/disk/*.go", "**/kvserver/membership/*.go", "**/kvserver/hint/*.go",
            "**/kvserver/internal/budget/*.go"
          ]
          deny:
            - {pkg: muster/kvserver/mvcc$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/v2tree$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/v2tree/v2pb$, desc: it is in a higher layer}
            - {pkg: muster/kvserver/internal/lineage$, desc: it is in a higher layer}
    errcheck:
      check-type-assertions: false
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: only main exits; return an error
        - pattern: ^log\.(Fatal|Panic).*$
          msg: return an error
        - pattern: ^time\.Sleep$
          msg: poll with a deadline, or wait on a timer and the context
    govet:
      enable-all: true
      disable: [fieldalignment, shadow]
    nolintlint:
      require-explanation: true
      require-specific: true
      allow-unused: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: dot-imports
        - name: error-return
        - name: error-strings
        - name: error-naming
        - name: exported
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unreachable-code
        - name: var-declaration
    staticcheck:
      checks: [all, -ST1000, -ST1005, -ST1011, -QF*]
  exclusions:
    rules:
      - path: ^cmd/[^/]+/main\.go$
        linters: [forbidigo]
      - path: _test\.go$
        linters: [errcheck, misspell, errorlint, depguard]
      # A test binary that doubles as the program under test has its own end.
      - path: _test\.go$
        linters: [forbidigo]
        text: only main exits
      # A comment behind a constant documents it too.
      - linters: [revive]
        text: exported const .* should have comment \(or a comment on this block\)
formatters:
  enable: [gofmt, goimports]
  settings:
    goimports:
      local-prefixes: [muster]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
