/** Generates random changes to a directory tree, with every kind of file that an application can create. */
import type { Random } from '../../src/base/index.ts';

/** The names of files, as words of bash. There are few, so that changes often replace or reuse earlier files. */
const NAMES = [
  'a',
  'b',
  "' with  spaces '",
  '-rf',
  "$'line\\nbreak'",
  "$'not-utf8-\\xff\\xfe'",
  "'日本語\\*'",
  // `btrfs send` gives temporary names of this form to files.
  'o258-9-0',
  'n'.repeat(255),
];
const DIRECTORIES = ['.', '.', 'd', 'd/e', 'f', `f/${'deep/'.repeat(40)}g`];
const SIZES = [0, 1, 100, 4096, 5000, 65_536, 200_001];
const OFFSETS = [0, 0, 1, 4096, 70_000, 1024 ** 2, 9 * 1024 ** 2];
const TIMES = ['-2000000000', '-1.5', '0', '1700000000.123456789', '4294967296', '15000000000'];
const OWNERS = [0, 33, 65_534, 100_000, 4_294_967_294];
const MODES = ['0', '644', '1777', '2755', '4711', '6777'];
/** An ACL that gives user 1234 read access, in the format of its extended attribute. */
const ACL = '0x0200000001000700ffffffff02000400d204000004000500ffffffff10000500ffffffff20000000ffffffff';
const CAPABILITY = '0x0100000200040000000000000000000000000000';

/** Bash functions for the changes. Each of the first two makes sure that a path exists, as the given kind of file. */
const PRELUDE = `
file() { if [ -L "$1" ] || [ ! -f "$1" ]; then clear "$1"; : > "$1"; fi; }
directory() { if [ -L "$1" ] || [ ! -d "$1" ]; then clear "$1"; mkdir "$1"; fi; }
clear() { mkdir -p "\${1%/*}"; rm -rf "$1"; }
write() { dd of="$1" oflag=seek_bytes seek="$2" conv=notrunc bs=64K status=none; }
content() { yes "$1" | head -c "$2"; }
# Recent kernels refuse to compress a regular file in a pool, because it has no checksums.
compress() { error=$(chattr +c "$1" 2>&1) || [[ -f $1 && $error == *'Invalid argument'* ]]; }
socket() { perl -MSocket -e 'socket(S, AF_UNIX, SOCK_STREAM, 0); bind(S, pack_sockaddr_un("new")) or die $!'; mv new "$1"; }
`;

/** Returns a bash script that makes `count` random changes to its working directory. */
export function randomChanges(random: Random, count: number): string {
  const pick = <T>(values: readonly T[]) => values[random.below(values.length)] as T;
  const path = () => `./${pick(DIRECTORIES)}/${pick(NAMES)}`;
  const content = () => `content ${random.below(1e9)} ${pick(SIZES)}`;
  const range = () => `-o ${pick(OFFSETS)} -l ${1 + pick([...SIZES, ...OFFSETS])}`;
  const attribute = () => `user.${pick(['a', 'b', 'x'.repeat(200)])}`;
  const anyKind = () => `${pick(['file', 'directory'])} "$p"`;
  // `$p` and `$q` are different paths, which need not exist.
  const changes: ReadonlyArray<() => string> = [
    () => `file "$p"; ${content()} > "$p"`,
    () => `file "$p"; ${content()} | write "$p" ${pick(OFFSETS)}`,
    () => `file "$p"; head -c ${pick(SIZES)} /dev/zero | write "$p" ${pick(OFFSETS)}`,
    () => `file "$p"; truncate -s ${pick(OFFSETS)} "$p"`,
    () => `file "$p"; truncate -s 0 "$p"; truncate -s ${pick(OFFSETS)} "$p"`,
    () => `file "$p"; fallocate --punch-hole ${range()} "$p"`,
    () => `file "$p"; fallocate ${pick(['', '--keep-size', '--zero-range'])} -o ${pick(OFFSETS)} -l 300000 "$p"`,
    () => 'file "$p"; clear "$q"; cp --reflink=auto "$p" "$q"',
    () => 'file "$p"; clear "$q"; ln "$p" "$q"',
    () => `clear "$p"; ln -s -- ${pick([...NAMES, '/etc/passwd', '../../..', 't'.repeat(3000)])} "$p"`,
    () => `clear "$p"; mknod "$p" ${pick(['p', 'c 1 3', 'b 259 70000'])}`,
    () => 'clear "$p"; socket "$p"',
    () => `${anyKind()}; clear "$q"; mv "$p" "$q"`,
    () => 'mkdir -p d/e f; mv d/e swap; mv f d/e; mv swap f',
    () => 'mkdir -p d/e; mv d/e swap; rm -rf swap/e; mv d swap/e; mv swap d',
    () => 'clear "$p"',
    () => `${anyKind()}; chmod ${pick(MODES)} "$p"`,
    () => `[ -e "$p" ] || [ -L "$p" ] || file "$p"; chown -h ${pick(OWNERS)}:${pick(OWNERS)} "$p"`,
    () => `[ -e "$p" ] || [ -L "$p" ] || file "$p"; touch -h -d @${pick(TIMES)} "$p"`,
    () => `${anyKind()}; setfattr -n ${attribute()} -v ${pick(["''", '0x00ff00', 'v'.repeat(3000)])} "$p"`,
    () => `${anyKind()}; setfattr -n user.a "$p"; setfattr -x user.a "$p"`,
    () => `${anyKind()}; setfattr -n system.posix_acl_access -v ${ACL} "$p"`,
    () => `mkdir -p d/e f; setfattr -n system.posix_acl_default -v ${ACL} ${pick(['.', 'd', 'd/e', 'f'])}`,
    () => `file "$p"; setfattr -n security.capability -v ${CAPABILITY} "$p"`,
    () => `${anyKind()}; chattr +${pick(['A', 'd', 'S'])} "$p"`,
    () => `clear "$p"; file "$p"; chattr -C "$p"; compress "$p"; ${content()} > "$p"`,
    () => `clear "$p"; directory "$p"; compress "$p"; ${content()} > "$p/inner"`,
  ];
  const lines = Array.from(
    { length: count },
    () => `p=${path()}; q=${path()}; if [ "$p" != "$q" ]; then ${pick(changes)()}; fi`,
  );
  return [PRELUDE, ...lines].join('\n');
}

/**
 * A bash script that describes everything in its working directory that a copy must keep. A file's hard links appear as
 * the first of its names. Inode numbers, access times, change times and the flags of `chattr` are not kept.
 */
export const DESCRIBE_TREE = `
each() { find . "\${@:2}" -print0 | sort -z | xargs -0r $1; }
find . ! -type d -printf '%p %y %m %U:%G %n %s %T@ %l\\0' -o -printf '%p %m %U:%G %T@\\0' | sort -z | tr '\\0' '\\n' | cat -v
each cksum -type f | cat -v
each 'stat -c %n:%t:%T' -type b,c | cat -v
each 'getfattr -h -d -e hex -m ^(user|system|security)' | cat -v
find . ! -type d -links +1 -printf '%p/%i\\0' | sort -z |
  perl -0ne 'my ($name, $inode) = m{(.*)/(\\d+)}s; $first{$inode} //= $name; print "$name = $first{$inode}\\n"' | cat -v
`;

/** A bash script that deletes the sockets in its working directory, and leaves the times of their directories as they are. */
export const DELETE_SOCKETS = `
find . -type s -execdir sh -c 'time=$(stat -c %y .); rm "$0"; touch -m -d "$time" .' {} ';'
`;
