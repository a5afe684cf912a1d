#!/bin/sh
# Installs or upgrades the ruche command for the current user, on Linux or a Mac with Apple silicon. It needs curl or wget, tar and ssh-keygen.
#
#   RUCHE_RELEASE_URL  A mirror of the download site. The command gets the packages for servers from there too.
#   RUCHE_BIN_DIR      The directory for the command. The default is one on your PATH, usually ~/.local/bin.
#
# Only the last line has an effect, so an incomplete download of this script does nothing.
set -eu

# `npm run release` fills in these values.
version='@VERSION@'
default_url='@URL@'
public_key='@KEY@'

marker='# The installer of the Ruche client wrote this file.'

fail() {
  printf 'ruche: %s\n' "$*" >&2
  exit 1
}

has() {
  command -v "$1" >/dev/null 2>&1
}

# Prints a value as one word of a shell script.
quote() {
  printf "'%s'" "$(printf '%s' "$1" | sed "s/'/'\\\\''/g")"
}

detect_platform() {
  case $(uname -s) in
    Linux) system=linux ;;
    Darwin) system=macos ;;
    *) fail "this installer supports Linux and macOS, but not $(uname -s); install the npm package of the client instead" ;;
  esac
  case $(uname -m) in
    x86_64 | amd64) architecture=amd64 ;;
    aarch64 | arm64) architecture=arm64 ;;
    *) fail "this installer supports amd64 and arm64, but not $(uname -m); install the npm package of the client instead" ;;
  esac
  # Under Rosetta, uname reports an Intel CPU.
  if [ "$system" = macos ] && [ "$(sysctl -n hw.optional.arm64 2>/dev/null)" = 1 ]; then architecture=arm64; fi
  if [ "$system" = macos ] && [ "$architecture" = amd64 ]; then
    fail "this installer does not support Intel Macs, because it has no Node.js with current security fixes for them.
Install a current Node.js (24 or newer), and then the npm package of the client:
  npm install --global $url/$version/ruche-client-$version.tgz"
  fi
}

check_requirements() {
  case $url in
    https://* | http://localhost[:/]* | http://127.0.0.1[:/]*) ;;
    *) fail "RUCHE_RELEASE_URL must use HTTPS, but it is $url" ;;
  esac
  has curl || has wget || fail 'install curl or wget, and try again'
  has sha256sum || has shasum || fail 'install sha256sum or shasum, and try again'
  has tar || fail 'install tar, and try again'
  has ssh-keygen || fail "install OpenSSH's client (openssh-client), which verifies the signature, and try again"
}

# On Linux, /usr/local/bin is left out. A client there would hide the command of the server package from root.
choose_bin_directory() {
  set -- "$HOME/.local/bin" "$HOME/bin"
  if [ "$system" = macos ]; then set -- "$@" /opt/homebrew/bin /usr/local/bin; fi
  for candidate in "$@"; do
    case :$PATH: in *:"$candidate":*) ;; *) continue ;; esac
    if mkdir -p "$candidate" 2>/dev/null && [ -w "$candidate" ]; then
      printf '%s\n' "$candidate"
      return
    fi
  done
  printf '%s\n' "$HOME/.local/bin"
}

# Other users run a command in a directory such as /usr/local/bin too, and they cannot read root's home directory.
choose_data_directory() {
  shared=${bin%/bin}/share
  if [ -n "${RUCHE_BIN_DIR-}" ] && [ -d "$shared" ] && [ -w "$shared" ]; then
    printf '%s\n' "$shared/ruche"
  else
    printf '%s\n' "${XDG_DATA_HOME:-$HOME/.local/share}/ruche"
  fi
}

download() {
  if has curl; then
    curl --fail --silent --show-error --location --proto-redir =https --connect-timeout 30 --speed-time 60 \
      --output "$directory/$1" "$url/$version/$1"
  else
    wget -q -O "$directory/$1" "$url/$version/$1"
  fi || fail "cannot download $url/$version/$1"
}

verify_signature() {
  printf '%s\n' "$public_key" >"$directory/release-key.pub"
  printf 'release %s\n' "$public_key" >"$directory/signers"
  ssh-keygen -Y verify -f "$directory/signers" -I release -n ruche-release -s "$directory/SHA256SUMS.sig" \
    <"$directory/SHA256SUMS" >/dev/null ||
    fail "cannot verify the signature of $url/$version/SHA256SUMS, so nothing was installed; the check needs OpenSSH 8.1 or newer"
}

# The name of the archive contains the version, so the signed checksums of another release do not match.
verify_checksum() {
  if has sha256sum; then sum=$(sha256sum <"$directory/$archive"); else sum=$(shasum -a 256 <"$directory/$archive"); fi
  grep -Fqx "${sum%% *}  $archive" "$directory/SHA256SUMS" ||
    fail "$archive does not match its signed checksum, so nothing was installed"
}

check_program() {
  needs='glibc 2.28 or newer, and libatomic (the package libatomic1 or libatomic)'
  if [ "$system" = macos ]; then needs='macOS 13.5 or newer'; fi
  "$directory/node" "$directory/ruche.mjs" --version >/dev/null </dev/null ||
    fail "the client does not run here, so nothing was installed; it needs $needs"
}

write_command() {
  cat >"$bin/.ruche.new" <<END
#!/bin/sh
$marker
[ -n "\${RUCHE_RELEASE_URL-}" ] || RUCHE_RELEASE_URL=$(quote "$url")
[ -n "\${RUCHE_RELEASE_KEY-}" ] || RUCHE_RELEASE_KEY=$(quote "$directory/release-key.pub")
export RUCHE_RELEASE_URL RUCHE_RELEASE_KEY
exec $(quote "$directory/node") $(quote "$directory/ruche.mjs") "\$@"
END
  chmod 755 "$bin/.ruche.new"
  mv -f "$bin/.ruche.new" "$bin/ruche"
}

# Each installation has a directory that records its command. Those of the replaced command are no longer used.
remove_earlier_versions() {
  for other in "$root"/client.*; do
    if [ "$other" != "$directory" ] && [ "$(cat "$other/command" 2>/dev/null)" = "$bin/ruche" ]; then rm -rf "$other"; fi
  done
}

print_next_step() {
  printf 'Ruche %s is installed as %s.\n' "$version" "$bin/ruche"
  found=$(command -v ruche || true)
  if [ "$found" != "$bin/ruche" ]; then
    if [ -n "$found" ]; then printf 'Your shell finds %s first. ' "$found"; fi
    # shellcheck disable=SC2016
    printf 'Run this, and add it to the profile of your shell:\n  export PATH=%s:"$PATH"\n' "$(quote "$bin")"
  fi
  printf 'To set up a server, run: ruche cluster create root@HOST\n'
}

main() {
  [ $# -eq 0 ] || fail 'this script takes no arguments; it reads RUCHE_RELEASE_URL and RUCHE_BIN_DIR'
  url=${RUCHE_RELEASE_URL:-$default_url}
  url=${url%/}
  check_requirements
  detect_platform
  bin=${RUCHE_BIN_DIR:-$(choose_bin_directory)}
  { mkdir -p "$bin" && [ -w "$bin" ]; } || fail "cannot write to $bin; name another directory with RUCHE_BIN_DIR"
  bin=$(cd "$bin" >/dev/null && pwd)
  if [ -e "$bin/ruche" ] && ! grep -Fqx "$marker" "$bin/ruche"; then
    fail "$bin/ruche comes from another installation; remove that, or name another directory with RUCHE_BIN_DIR"
  fi

  # The new files get their own directory, so the installed version works until its command is replaced.
  root=$(choose_data_directory)
  mkdir -p "$root"
  directory=$(mktemp -d "$root/client.XXXXXX")
  trap 'rm -rf "$directory"' EXIT
  trap 'exit 1' HUP INT TERM
  archive=ruche-client_${version}_${system}_$architecture.tar.gz
  download SHA256SUMS
  download SHA256SUMS.sig
  verify_signature
  printf 'Downloading %s\n' "$url/$version/$archive"
  download "$archive"
  verify_checksum
  tar -xzf "$directory/$archive" -C "$directory"
  rm "$directory/$archive" "$directory/signers"
  check_program
  printf '%s\n' "$bin/ruche" >"$directory/command"
  # A strict umask must not keep other users from running a shared installation.
  chmod a+rx "$root"
  chmod -R a+rX "$directory"
  trap - EXIT
  write_command
  remove_earlier_versions
  print_next_step
}

main "$@"
