package lab

import (
	"muster/provision"
	"muster/provision/test/support/testenv/realhost"
)

func currentInventory(s *scene, _ provision.Finding) { s.resetInventory() }

// inventoryRows are inventories that differ from the cluster.
func inventoryRows() []row {
	return []row{{
		code:  "not-installed",
		cause: func(s *scene) { s.run("muster reset --data") },
	}, {
		code:  "other-cluster",
		cause: func(s *scene) { s.edit("cluster: lab", "cluster: staging") },
		says:  "inventory",
		fix:   currentInventory,
	}, {
		code:  "members-differ",
		cause: func(s *scene) { s.edit(`- name: controller-1\n.*\n`, "") },
		says:  "get the current",
		fix:   currentInventory,
	}, {
		code: "data-dir-changed",
		cause: func(s *scene) {
			s.edit(`name: controller-1\n`, "name: controller-1\n  server: {dataDir: "+dataDisk+"/moved}\n")
		},
	}, {
		code: "address-changed", spends: true, long: true,
		cause: func(s *scene) {
			const address = realhost.Subnet + "21"
			s.root("ip address add "+address+"/24 dev eth0", 1)
			s.edit(`name: controller-1\n`, "name: controller-1\n  internalAddress: "+address+"\n")
		},
	}, {
		code: "copy", spends: true, long: true,
		cause: func(s *scene) {
			s.backedUp()
			s.useSpare()
			s.run("muster restore")
		},
		says: "set another backup.to",
		fix: func(s *scene, f provision.Finding) {
			s.edit("s3://backups/lab", "s3://backups/copy")
			runs("muster apply")(s, f)
		},
	}, {
		code: "left-behind", spends: true, long: true,
		cause: func(s *scene) {
			s.backedUp()
			for _, m := range s.machines {
				m.PowerOff()
			}
			s.useSpare()
			s.run("muster restore")
			s.machines[0].Boot()
			s.machines[1].Boot()
		},
		says: "turn that machine off",
		fix:  func(s *scene, _ provision.Finding) { s.machines[0].PowerOff(); s.machines[1].PowerOff() },
	}}
}
