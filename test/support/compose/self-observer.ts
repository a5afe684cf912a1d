// A Compose project whose containers report what they can observe about themselves.

/** Waits, and records each start in the container's own files, in a tmpfs and in the volume, if there is one. */
const START_SCRIPT = `for directory in /layer /memory /data; do test ! -d $directory || echo start >> $directory/starts; done
touch /memory/ready; trap "exit 0" TERM; sleep 9999 & wait`;

/** When Docker restarts a container, its tmpfs gets the mode of the directory below it. */
export const SELF_OBSERVER_DOCKERFILE = `FROM busybox
RUN mkdir -m 1777 /layer /memory`;

/** The keys of the services. Each stands for another rule for the hostname. */
export const SELF_OBSERVERS = ['stateless', 'stateful', 'named'] as const;

/** Returns the Compose file. Another `release` replaces every container. */
export function selfObserverProject(release: number): string {
  const service = (key: string, options: object) => ({
    image: 'self-observer',
    command: ['sh', '-c', START_SCRIPT.replaceAll('$', '$$$$')],
    restart: 'always',
    labels: { observer: key },
    environment: { SERVICE: key, RELEASE: release },
    tmpfs: ['/memory:mode=1777'],
    deploy: { update_config: { monitor: '100ms' } },
    ...options,
  });
  const services = {
    stateless: service('stateless', {}),
    stateful: service('stateful', { volumes: ['data:/data'] }),
    named: service('named', { hostname: 'box', domainname: 'example.test', user: '1234:1234' }),
  };
  return JSON.stringify({ services, volumes: { data: {} } });
}

const processStatus = (fields: string) => `grep -E '^(${fields}):' /proc/1/status`;
const addressOf = (name: string, server = '') =>
  `nslookup -type=a ${name}. ${server} | awk '/^Name/ { getline; print $2 }'`;
const OWN_ADDRESSES = `ip -o -4 address | awk '$2 != "lo" { sub("/.*", "", $4); print $4 }'`;
const MOUNTS = `awk '{ print $2, substr($4, 1, 2) }' /proc/mounts | sort`;
const DEVICE_MOUNT = '^/dev/(full|null|u?random|tty|zero) ';
const isOwnAddress = (command: string) => `${OWN_ADDRESSES} | grep -qxF "$(${command})" && echo own || echo foreign`;

/** The commands whose output must be the same under both systems, by the name of the fact. */
export const FACTS: Readonly<Record<string, string>> = {
  'form of the hostname': `hostname | sed -E 's/^[0-9a-f]{12}$/ID/'`,
  'copies of the hostname': `(cat /etc/hostname; echo $HOSTNAME) | sed "s/$(hostname)/HOST/"`,
  'full hostname': `hostname -f | sed "s/$(hostname)/HOST/"`,
  'domain name': 'cat /proc/sys/kernel/domainname',
  'hostname in /etc/hosts': isOwnAddress('hostname -i'),
  'hostname in DNS': isOwnAddress(addressOf('$(hostname)')),
  'service name in DNS': isOwnAddress(addressOf('$SERVICE')),
  'DNS at 127.0.0.11': isOwnAddress(addressOf('$SERVICE', '127.0.0.11')),
  // Docker versions after 26 spell the address fe00::0 as fe00::.
  'other lines of /etc/hosts': `grep -v $(hostname) /etc/hosts | sed 's/::0/::/'`,
  'name servers': 'grep ^nameserver /etc/resolv.conf',
  'resolver options': `grep -E '^(options|search)' /etc/resolv.conf`,
  interfaces: 'ls /sys/class/net',
  'interface of the own address': `ip -o -4 address | grep -F " $(hostname -i)/" | awk '{ print $2 }'`,
  'default route': `ip route | awk '$1 == "default" { print $5 }'`,
  MTU: 'cat /sys/class/net/eth0/mtu',
  sysctls: 'cd /proc/sys/net; cat ipv4/ip_unprivileged_port_start core/somaxconn ipv4/ip_local_port_range',
  environment: `tr '\\0' '\\n' < /proc/1/environ | grep -v ^HOSTNAME= | sort`,
  'command line': `tr '\\0\\n' '  ' < /proc/1/cmdline`,
  'user and groups': processStatus('Uid|Gid|Groups|Umask'),
  capabilities: processStatus('Cap...'),
  restrictions: processStatus('NoNewPrivs|Seccomp'),
  signals: processStatus('SigIgn'),
  'user namespace': 'cat /proc/self/uid_map',
  limits: 'cat /proc/1/limits',
  'OOM score': 'cat /proc/1/oom_score_adj',
  'open files': `for fd in /proc/1/fd/*; do echo $(basename $fd) $(readlink $fd | sed 's/:.*//'); done`,
  'working directory': 'readlink /proc/1/cwd',
  'marks of a container': `stat -c '%N %a %u' /.dockerenv /etc/mtab`,
  'generated files': `stat -c '%n %a %u:%g' /etc/hosts /etc/hostname /etc/resolv.conf`,
  'root directory': `stat -c '%a %u:%g' /; ls -A /`,
  devices: `stat -c '%N %a %t:%T' /dev/*`,
  'owner of /dev/null': 'stat -c %u /dev/null',
  'owners in /dev': 'stat -c %u /dev/shm /dev/mqueue /dev/pts',
  'mounted devices': `${MOUNTS} | grep -E '${DEVICE_MOUNT}'`,
  // Docker versions after 26 mask /proc/interrupts too.
  mounts: `${MOUNTS} | grep -vE '${DEVICE_MOUNT}|^/sys/fs/cgroup/|^/proc/interrupts'`,
  'shared memory': `df -k /dev/shm | awk 'END { print $2 }'`,
  processors: 'nproc',
  'memory limit': 'cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2> /dev/null',
  'ID in the cgroup': `grep -qE '[0-9a-f]{64}' /proc/self/cgroup && echo yes`,
  'ID in the mounts': `grep -E ' /etc/hostname ' /proc/self/mountinfo | grep -qE '/containers/[0-9a-f]{64}/' && echo yes`,
  'starts in its own files': 'wc -l < /layer/starts',
  'starts in a tmpfs': 'wc -l < /memory/starts',
  'starts in a volume': 'test ! -d /data || wc -l < /data/starts',
};

/** The commands whose output differs between any two containers. The systems must agree on when it changes. */
export const IDENTITIES: Readonly<Record<string, string>> = { hostname: 'hostname' };

/** Returns a script that prints one line for each command, with its name, a tab and its output. */
export function observerScript(commands: Readonly<Record<string, string>>): string {
  const lines = Object.entries(commands).map(
    ([name, command]) => `printf '%s\\t%s.\\n' '${name}' "$( (${command}) 2>&1 | tr -s '\\t\\n ' '   ')"`,
  );
  return ['set +e', ...lines].join('\n');
}
