# Packs the installed package of hypernode again, as the file $1. So there is a way back, wherever the package came from.
set -e
umask 022
made=$(mktemp -d "$1.XXXXXX")
trap 'rm -rf "$made"' EXIT
mkdir -p "$made/package/DEBIAN"
cd "$made/package"
# Files may be missing: dpkg can be told to leave out documentation.
dpkg-query --listfiles hypernode | while read -r path; do
    if [ -d "$path" ]; then
        mkdir -p ".$path"
    elif [ -e "$path" ]; then
        cp --archive --parents "$path" .
    fi
done
# A card that is worn out may read other bytes than were written.
cmp "$made/package/usr/bin/hypernode" /usr/bin/hypernode
dpkg-query --status hypernode | sed '/^Status:/d' >"$made/package/DEBIAN/control"
for name in $(dpkg-query --control-list hypernode); do
    dpkg-query --control-show hypernode "$name" >"$made/package/DEBIAN/$name"
    [ "$name" = md5sums ] || chmod 755 "$made/package/DEBIAN/$name"
done
dpkg-deb --root-owner-group -Znone --build "$made/package" "$made/deb" >/dev/null
sync "$made/deb"
mv "$made/deb" "$1"
