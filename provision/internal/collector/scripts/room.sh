name=$1
ask() { must kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout 5s "$@"; }
section cpus; search -c '^cpu[0-9]' /proc/stat
section memory; [ ! -e /proc/meminfo ] || search ^MemTotal: /proc/meminfo
section traces
printf '%s\n' /var/log/pods/* | search -m 1 -E '_[0-9a-f]+(-[0-9a-f]+){4}$'
answers 1,2 grep -m 1 -hosE '/[0-9a-f]+(-[0-9a-f]+){4}/containers/' /proc/[0-9]*/mountinfo
section allocatable
[ -n "$name" ] || name=$(ask auth whoami -o 'jsonpath={.status.userInfo.username}') || exit 0
name=${name#system:node:}
ask get node -o 'jsonpath={.status.allocatable}' -- "$name" || exit 0
section pods
ask get pods --all-namespaces -o "go-template=$2" --field-selector "spec.nodeName=$name,status.phase!=Succeeded,status.phase!=Failed"
