import type { Forwarding, Item, Link, Peer, Route, Rules, Setting, Wireguard } from './items.ts';
import { MACHINE } from './names.ts';
import { tableOf } from './rules.ts';

/** What one program reads, in one network namespace; none: the machine's. `wait` changes nothing: it asks for links until they are up. */
export interface Batch {
  readonly program: 'ip' | 'bridge' | 'nft' | 'sh' | 'wait';
  readonly namespace?: string;
  readonly text: string;
}

/** Nothing for no lines. */
export function batch(program: Batch['program'], namespace: string, lines: readonly string[]): readonly Batch[] {
  if (lines.length === 0) return [];
  return [{ program, ...(namespace !== MACHINE && { namespace }), text: `${lines.join('\n')}\n` }];
}

/** A line for a program that works in the namespace of the item. */
export interface Command {
  readonly program: Batch['program'];
  readonly line: string;
}

/**
 * Each connection between tasks goes between their nodes from one of these ports: enough to spread them over links and
 * processors. Both machines note each port as a connection of its own; of the usual 28,000 a few busy nodes would fill their tables. A device
 * that has others keeps them: to make it anew would interrupt its network.
 */
const SOURCE_PORTS = '49152 49407';

/**
 * The line that makes a link, given in the namespace in which it is born, whatever it is made in: there a VXLAN device and a tunnel keep their
 * sockets, for there is the way to the other nodes. None for an end that the other one names.
 */
export function making(link: Link, namespace: string): readonly Command[] {
  const near = `link add ${link.name}${inside(namespace)} ${traits(link)} type ${link.type}`;
  switch (link.type) {
    case 'bridge':
      return [ip(near)];
    case 'vxlan':
      return [
        ip(
          `${near} id ${link.vxlanId} dstport ${link.port} srcport ${SOURCE_PORTS} local ${link.local} nolearning proxy`,
        ),
      ];
    case 'veth':
      return link.peer === undefined ? [] : [ip(`${near} peer name ${link.peer.name}${inside(link.peer.namespace)}`)];
    case 'wireguard':
      return [{ program: 'sh', line: tunnelling(link, namespace) }];
  }
}

/** The namespace in which a link is born. */
export function birthplaceOf(link: Link): string {
  return (link.type === 'vxlan' ? link.through : undefined) ?? MACHINE;
}

function inside(namespace: string): string {
  return namespace === MACHINE ? '' : ` netns ${namespace}`;
}

export function traits({ mtu, mac }: Link): string {
  return mac === undefined ? `mtu ${mtu}` : `mtu ${mtu} address ${mac}`;
}

/** Gives a link that is there all that can be changed of it, and puts it into service. */
export function setting(link: Link): Command {
  const master = link.master === undefined ? '' : ` master ${link.master}`;
  return ip(`link set dev ${link.name} ${traits(link)}${master} up`);
}

/** Puts what depends on a link, in place of what has the same key. */
export function commandsFor(item: Exclude<Item, Link | Rules | Peer>): readonly Command[] {
  switch (item.kind) {
    case 'address':
      // Nobody else can have it: IPv6 need not ask around first.
      return [ip(`address replace ${item.address} dev ${item.device}${item.address.includes(':') ? ' nodad' : ''}`)];
    case 'route':
      return [
        ip(
          `route replace ${target(item)}${item.via === undefined ? '' : ` via ${item.via} onlink`} dev ${item.device}`,
        ),
      ];
    case 'neighbour':
      return [ip(`neigh replace ${item.address} lladdr ${item.mac} dev ${item.device} nud permanent`)];
    case 'forwarding':
      return forwarding(item, 'replace', ' permanent', ' static');
    case 'setting':
      return [written(item)];
  }
}

/** Takes away what nobody wants; links go by themselves, and a switch stays as it is. */
export function removing(item: Exclude<Item, Peer>): readonly Command[] {
  switch (item.kind) {
    case 'address':
      return [ip(`address delete ${item.address} dev ${item.device}`)];
    case 'route':
      return [ip(`route delete ${target(item)} dev ${item.device}`)];
    case 'neighbour':
      return [ip(`neigh delete ${item.address} dev ${item.device}`)];
    case 'forwarding':
      return forwarding(item, 'delete');
    case 'rules':
      return [{ program: 'nft', line: `delete table ${tableOf(item.family)}` }];
    default:
      return [];
  }
}

/**
 * The ends of pairs among these: they are waited for until they pass packets on, for the end that came first drops what it is given until the
 * kernel has looked at it again, which a machine that makes or removes many networks may do late.
 */
export function waiting(links: readonly Link[]): readonly string[] {
  return links.flatMap(({ type, name }) => (type === 'veth' ? `link show dev ${name}` : []));
}

/**
 * By the kernel, or by a process that ends with its device where the kernel can't; in a session of its own, so that nothing ends it that is
 * meant for us. It has to be ready before its device moves away, and is when it has taken the key.
 */
function tunnelling({ name, keyFile, port }: Wireguard, namespace: string): string {
  // A process would go on without its port. One that was ended a moment ago may still have it.
  const free =
    `i=0; while [ -n "$(ss -lnuH 'sport = :${port}')" ]; do i=$((i+1)); ` +
    `[ $i -lt 50 ] || { echo 'UDP port ${port}, for encrypted networks, is in use' >&2; exit 1; }; sleep 0.01; done`;
  const made = `{ ip link add ${name} type wireguard 2> /dev/null || setsid wireguard-go ${name}; }`;
  const ready = `wg set ${name} private-key ${keyFile} listen-port ${port}`;
  return `${free}; ${made} && ${ready} && ip link set ${name} netns ${namespace} || exit`;
}

/** One command names so many peers: 150 bytes each of the 2 MB that its arguments may have. */
const PEERS_A_COMMAND = 1_000;
/** Seconds between two greetings. It is the first one that matters. */
const GREETING_S = 3_600;

/**
 * Gives tunnels these peers, and takes those. A peer is greeted at once: whichever of two nodes hears of the other last opens the way for both,
 * and nobody waits for a second try.
 */
export function peering(gone: readonly Peer[], wanted: readonly Peer[]): readonly Command[] {
  const changes = [
    ...gone.map(({ device, publicKey }) => ({ device, text: `peer ${publicKey} remove` })),
    ...wanted.map(({ device, publicKey, address, endpoint }) => ({
      device,
      text: `peer ${publicKey} endpoint ${endpoint} allowed-ips ${address}/128 persistent-keepalive ${GREETING_S}`,
    })),
  ];
  return [...Map.groupBy(changes, ({ device }) => device)].flatMap(([device, all]) =>
    Array.from({ length: Math.ceil(all.length / PEERS_A_COMMAND) }, (_, at): Command => {
      const some = all.slice(at * PEERS_A_COMMAND, (at + 1) * PEERS_A_COMMAND);
      return { program: 'sh', line: `wg set ${device} ${some.map(({ text }) => text).join(' ')} || exit` };
    }),
  );
}

function ip(line: string): Command {
  return { program: 'ip', line };
}

/** `default` alone would be that of IPv4. */
function target({ to, family }: Route): string {
  return to === 'default' && family === 6 ? '::/0' : to;
}

/** Two entries: the device's own says to which node, the bridge's that it is behind this device. */
function forwarding({ mac, device, node, only }: Forwarding, verb: string, own = '', bridge = ''): readonly Command[] {
  const entries = [
    ...(only === 'bridge' ? [] : [`dst ${node} self${own}`]),
    ...(only === 'device' ? [] : [`master${bridge}`]),
  ];
  return entries.map((entry) => ({ program: 'bridge', line: `fdb ${verb} ${mac} dev ${device} ${entry}` }));
}

/** One that this kernel does not have needs no turning. */
function written({ name, value }: Setting): Command {
  const file = `/proc/sys/net/${name}`;
  return { program: 'sh', line: `[ ! -e ${file} ] || echo ${value} > ${file}` };
}
