# shellcheck disable=SC2016 # for the inner shell
pump='copy=cat
cat --version >/dev/null 2>&1 || copy="dd bs=65536"
exec >&5 2>/dev/null 5>&-
echo connected
{ $copy <&4 >&3; kill $$; } >/dev/null &
exec $copy <&3'
exec 2>&1 4<&0 5>&1
case $1 in
bash) exec bash --norc -c 'exec 3<>"/dev/tcp/$1/$2" || exit; '"$pump" muster "$2" "$3" ;;
busybox) exec busybox nc "$2" "$3" -e sh -c "exec 3<&0; $pump" ;;
esac
