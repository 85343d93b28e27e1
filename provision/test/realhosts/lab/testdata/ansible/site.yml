# What muster apply does, as a playbook in the usual good style: facts only where
# they are needed, checks before changes, hosts in parallel, files by checksum, a
# handler for restarts, and the cluster verified at the end: every member answers,
# all agree on the members and one leader, and a write is read from each.
# make bench-provision times both.
- name: Certificates on the workstation
  hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - name: CA and certificates
      ansible.builtin.command:
        cmd: "{{ playbook_dir }}/certificates {{ pki }} {{ groups.controllers | map('extract', hostvars) | map(attribute='entry') | join(' ') }}"
        creates: "{{ pki }}/complete"

- name: Members
  hosts: controllers
  become: true
  gather_facts: false
  vars:
    etcdctl: [/usr/local/bin/etcdctl, --cacert=/etc/muster/pki/ca.crt, --cert=/etc/muster/pki/healthcheck-client.crt, --key=/etc/muster/pki/healthcheck-client.key]
    own_endpoint: "--endpoints={{ client }}"
    all_endpoints: "--endpoints={{ groups.controllers | map('extract', hostvars) | map(attribute='client') | join(',') }}"
    initial_cluster: "{{ groups.controllers | map('extract', hostvars) | map(attribute='peer') | join(',') }}"
  tasks:
    - name: The machine is fit for it
      ansible.builtin.setup:
        gather_subset: [min, date_time, service_mgr]
    - name: Free space for the data
      ansible.builtin.command:
        argv: [df, --output=avail, /var/lib]
      register: free
      changed_when: false
    - name: Architecture, service manager, clock and disk are as they must be
      ansible.builtin.assert:
        that:
          - ansible_architecture == 'x86_64'
          - ansible_service_mgr == 'systemd'
          - ((ansible_date_time.epoch | int) - (now().timestamp() | int)) | abs < 30
          - free.stdout_lines[1] | int > 1000000
    - name: Who listens on the ports
      ansible.builtin.command:
        argv: [ss, -Hltnp, "( sport = :2379 or sport = :2380 or sport = :2381 )"]
      register: listening
      changed_when: false
      failed_when: listening.stdout_lines | reject('search', 'musterd') | list | length > 0
    - name: Account
      ansible.builtin.user:
        name: muster
        system: true
        home: /var/lib/muster
        create_home: false
        shell: /usr/sbin/nologin
    - name: Directories
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: directory
        owner: "{{ item.owner }}"
        group: "{{ item.group }}"
        mode: "{{ item.mode }}"
      loop:
        - {path: /etc/muster, owner: root, group: root, mode: "0755"}
        - {path: /etc/muster/pki, owner: root, group: muster, mode: "0750"}
        - {path: /var/lib/muster, owner: muster, group: muster, mode: "0700"}
    - name: Programs
      ansible.builtin.copy:
        src: "{{ programs }}/{{ item }}"
        dest: "/usr/local/bin/{{ item }}"
        mode: "0755"
      loop: [musterd, musterctl]
      notify: Restart
    - name: Names of the client
      ansible.builtin.file:
        src: musterctl
        dest: "/usr/local/bin/{{ item }}"
        state: link
      loop: [etcdctl, etcdutl]
    - name: Certificates
      ansible.builtin.copy:
        src: "{{ pki }}/{{ item.from }}"
        dest: "/etc/muster/pki/{{ item.to }}"
        owner: root
        group: muster
        mode: "{{ item.mode }}"
      loop:
        - {from: ca.crt, to: ca.crt, mode: "0644"}
        - {from: "{{ inventory_hostname }}-server.crt", to: server.crt, mode: "0644"}
        - {from: "{{ inventory_hostname }}-server.key", to: server.key, mode: "0640"}
        - {from: "{{ inventory_hostname }}-peer.crt", to: peer.crt, mode: "0644"}
        - {from: "{{ inventory_hostname }}-peer.key", to: peer.key, mode: "0640"}
        - {from: healthcheck-client.crt, to: healthcheck-client.crt, mode: "0644"}
        - {from: healthcheck-client.key, to: healthcheck-client.key, mode: "0640"}
      loop_control:
        label: "{{ item.to }}"
    - name: Unit
      ansible.builtin.template:
        src: musterd.service.j2
        dest: /etc/systemd/system/musterd.service
        mode: "0644"
      notify: Restart
      register: unit
    - name: systemd accepts the unit
      ansible.builtin.command:
        argv: [systemd-analyze, verify, --man=no, /etc/systemd/system/musterd.service]
      changed_when: false
      when: unit is changed
    - name: Record of what was installed
      ansible.builtin.copy:
        content: "{{ {'cluster': 'lab', 'member': inventory_hostname, 'dataDir': '/var/lib/muster'} | to_json }}\n"
        dest: /etc/muster/cluster.json
        mode: "0644"
    - name: Running and enabled
      ansible.builtin.systemd:
        name: musterd
        enabled: true
        state: started
        daemon_reload: true
        no_block: true
    - name: Restarts where they are due
      ansible.builtin.meta: flush_handlers
    - name: Every member answers
      ansible.builtin.command:
        argv: "{{ etcdctl + [all_endpoints, 'endpoint', 'health'] }}"
      register: health
      until: health.rc == 0
      retries: 300
      delay: 0.2
      changed_when: false
      run_once: true
    - name: Who is a member, asked of each
      ansible.builtin.command:
        argv: "{{ etcdctl + [own_endpoint, 'member', 'list', '-w', 'json'] }}"
      register: members
      changed_when: false
    - name: Each lists all hosts
      ansible.builtin.assert:
        that: (members.stdout | from_json).members | map(attribute='name') | sort == groups.controllers | sort
        quiet: true
    - name: Who leads
      ansible.builtin.command:
        argv: "{{ etcdctl + [all_endpoints, 'endpoint', 'status', '-w', 'json'] }}"
      register: status
      changed_when: false
      run_once: true
      failed_when: status.stdout | from_json | map(attribute='Status.leader') | unique | length != 1
    - name: A write through one
      ansible.builtin.command:
        argv: "{{ etcdctl + [own_endpoint, 'put', 'ansible/verify', 'written'] }}"
      changed_when: false
      run_once: true
    - name: Is read from each
      ansible.builtin.command:
        argv: "{{ etcdctl + [own_endpoint, 'get', 'ansible/verify', '--print-value-only'] }}"
      register: read
      changed_when: false
      failed_when: read.stdout != 'written'
    - name: And deleted
      ansible.builtin.command:
        argv: "{{ etcdctl + [own_endpoint, 'del', 'ansible/verify'] }}"
      changed_when: false
      run_once: true
  handlers:
    - name: Restart
      ansible.builtin.systemd:
        name: musterd
        state: restarted
        daemon_reload: true
        no_block: true
