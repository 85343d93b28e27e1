# Prints df's lines for the directories $1 and $2, which need not exist, and the sizes of the snapshots of cluster $3 in $1.
for dir in "$1" "$2"; do
	while [ -n "$dir" ] && [ ! -d "$dir" ]; do dir=${dir%/*}; done
	df -Pk "${dir:-/}" | tail -n 1
done
for file in "$1/$3"-????????T??????Z-r*.db "$1/$3"-????????T??????Z-r*.db.age; do
	[ ! -s "$file" ] || stat -c %s -- "$file" || true
done
