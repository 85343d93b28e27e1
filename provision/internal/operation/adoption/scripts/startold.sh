set -eu
unit=$1 manifest=$2 kept=$3
if [ -n "$manifest" ]; then
	if [ -e "$kept" ]; then
		put_back() { mv -fT "$kept" "$manifest" && sync "$manifest"; }
		unit_launch "$manifest" "$4" put_back
	fi
else
	systemctl enable "$unit" 2>/dev/null
	systemctl start --no-block "$unit"
fi
