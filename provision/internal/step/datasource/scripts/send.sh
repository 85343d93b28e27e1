run() {
	case $(systemctl show --property=SubState "$1") in
	*auto-restart*) systemctl restart "$1" ;;
	*) systemctl start "$1" ;;
	esac || return
	while systemctl show --property=SubState "$1" | grep -qE '=(start|running|stop)'; do sleep 0.1; done
	[ "$(systemctl show --property=Result "$1")" = Result=success ]
}
run "$1" || exit
run "$2" || true
