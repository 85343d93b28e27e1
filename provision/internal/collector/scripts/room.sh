name=$1
ask() { kubectl --kubeconfig /etc/kubernetes/kubelet.conf --request-timeout 5s "$@"; }
part cpus && grep -cs '^cpu[0-9]' /proc/stat
part memory && grep -s ^MemTotal: /proc/meminfo
part traces
printf '%s\n' /var/log/pods/* | grep -E '_[0-9a-f]+(-[0-9a-f]+){4}$' | head -n 1
grep -hosE '/[0-9a-f]+(-[0-9a-f]+){4}/containers/' /proc/[0-9]*/mountinfo | head -n 1
part failure
{
	{ [ -n "$name" ] || name=$(ask auth whoami -o 'jsonpath={.status.userInfo.username}'); } &&
		name=${name#system:node:} &&
		allocatable=$(ask get node -o 'jsonpath={.status.allocatable}' -- "$name") &&
		pods=$(ask get pods --all-namespaces -o "go-template=$2" \
			--field-selector "spec.nodeName=$name,status.phase!=Succeeded,status.phase!=Failed")
} 2>&1 || exit 0
part allocatable && printf '%s\n' "$allocatable"
part pods && printf '%s\n' "$pods"
