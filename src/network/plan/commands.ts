import {
  type Forwarding,
  type Item,
  type Link,
  type Peer,
  type Route,
  type Rules,
  routeQualifiers,
  type Sysctl,
  type Veth,
  type Wireguard,
} from './items.ts';
import { HOST_NAMESPACE } from './names.ts';
import { tableName } from './rules.ts';

/**
 * The input for one run of a command in one network namespace (by default, the host's). A `wait` batch changes nothing
 * and only polls links until they are up.
 *
 * An `sh` batch is a script, so it must not contain any value that another node has chosen.
 */
export interface Batch {
  readonly program: 'ip' | 'bridge' | 'nft' | 'wg' | 'conntrack' | 'conntrack-used' | 'sh' | 'wait';
  readonly namespace?: string;
  readonly text: string;
  /** Set for a batch that only deletes links. It is not an error if they have disappeared in the meantime. */
  readonly isDeletion?: true;
}

/** Returns a list with one batch, or an empty list if there are no lines. */
export function batch(program: Batch['program'], namespace: string, lines: readonly string[]): readonly Batch[] {
  if (lines.length === 0) return [];
  return [{ program, ...(namespace !== HOST_NAMESPACE && { namespace }), text: `${lines.join('\n')}\n` }];
}

/** The device group of a sandbox's links that are about to be deleted. */
const DELETION_GROUP = 1;

/**
 * Returns the batch that deletes links. The kernel waits about 30 ms for each request, so the links of a sandbox are
 * deleted as one group. In other namespaces, the group could contain devices that are not Ruche's.
 */
export function deleteLinksBatch(namespace: string, names: readonly string[], isSandbox: boolean): readonly Batch[] {
  const lines =
    isSandbox && names.length > 1
      ? [...names.map((name) => `link set dev ${name} group ${DELETION_GROUP}`), `link delete group ${DELETION_GROUP}`]
      : names.map((name) => `link delete ${name}`);
  return batch('ip', namespace, lines).map((deletion) => ({ ...deletion, isDeletion: true }));
}

/** One line of a batch that runs in the item's namespace. */
export interface Command {
  readonly program: Batch['program'];
  readonly line: string;
}

/**
 * The VXLAN source port range. It is large enough to spread connections over links and CPUs. Both hosts track each port
 * as a separate connection, so with the default 28,000 ports a few busy nodes would fill their conntrack tables. An
 * existing device keeps its range, because recreating it would interrupt the network.
 */
const SOURCE_PORTS = '49152 49407';

/**
 * Returns the command that creates a link. It runs in the link's `creationNamespace`, because VXLAN and WireGuard
 * devices keep their sockets in the namespace that created them. A veth end without `peer` needs no command, because
 * its peer creates it.
 */
export function createLinkCommands(link: Link, namespace: string): readonly Command[] {
  const add = `link add ${link.name}${netnsArgument(namespace)} ${linkAttributes(link)} type ${link.type}`;
  switch (link.type) {
    case 'bridge':
      return [ip(add)];
    case 'vxlan':
      return [
        ip(
          `${add} id ${link.vxlanId} dstport ${link.port} srcport ${SOURCE_PORTS} local ${link.local} nolearning proxy`,
        ),
      ];
    case 'veth':
      return link.peer === undefined
        ? []
        : [ip(`${add} peer name ${link.peer.name}${netnsArgument(link.peer.namespace)}`)];
    case 'wireguard':
      return [{ program: 'sh', line: createTunnelScript(link, namespace) }];
  }
}

/** A sandbox's end of the link to a task. */
export type BridgePort = Veth & Required<Pick<Veth, 'master' | 'peer'>>;

export function isBridgePort(link: Link): link is BridgePort {
  return link.type === 'veth' && link.master !== undefined && link.peer !== undefined;
}

/**
 * Returns the command that creates a bridge port, attaches it and brings it up. It runs in the port's own namespace,
 * after the bridge has been created.
 *
 * @param peerAttributes Further arguments of `ip link add` for the other end, which stays down.
 */
export function createPortCommand({ name, mtu, master, peer }: BridgePort, peerAttributes = ''): Command {
  const peerEnd = `peer name ${peer.name} netns ${peer.namespace} ${peerAttributes}`.trimEnd();
  return ip(`link add ${name} mtu ${mtu} master ${master} up type veth ${peerEnd}`);
}

/** Returns the namespace in which the command that creates a link must run. */
export function creationNamespace(link: Link): string {
  return (link.type === 'vxlan' ? link.socketNamespace : undefined) ?? HOST_NAMESPACE;
}

function netnsArgument(namespace: string): string {
  return namespace === HOST_NAMESPACE ? '' : ` netns ${namespace}`;
}

export function linkAttributes({ mtu, mac }: Link): string {
  return mac === undefined ? `mtu ${mtu}` : `mtu ${mtu} address ${mac}`;
}

/** Returns the command that sets an existing link's attributes and brings it up. */
export function configureLinkCommand(link: Link): Command {
  const master = link.master === undefined ? '' : ` master ${link.master}`;
  return ip(`link set dev ${link.name} ${linkAttributes(link)}${master} up`);
}

/** Returns the commands that create an item or replace one with the same key. */
export function replaceCommands(item: Exclude<Item, Link | Rules | Peer>): readonly Command[] {
  switch (item.kind) {
    case 'address':
      // The address is unique, so IPv6 duplicate address detection is skipped.
      return [ip(`address replace ${item.address} dev ${item.device}${item.address.includes(':') ? ' nodad' : ''}`)];
    case 'route':
      return [
        ip(
          `route replace ${routeTarget(item)}${item.via === undefined ? '' : ` via ${item.via} onlink`} dev ${item.device}`,
        ),
      ];
    case 'neighbor':
      return [ip(`neigh replace ${item.address} lladdr ${item.mac} dev ${item.device} nud permanent`)];
    case 'forwarding':
      return fdbCommands(item, 'replace', ' permanent', ' static');
    case 'setting':
      return [sysctlCommand(item)];
  }
}

/** Returns the commands that remove an item. Links are deleted separately, and sysctls keep their values. */
export function removeCommands(item: Exclude<Item, Peer>): readonly Command[] {
  switch (item.kind) {
    case 'address':
      return [ip(`address delete ${item.address} dev ${item.device}`)];
    case 'route':
      return [ip(`route delete ${routeTarget(item)} dev ${item.device}`)];
    case 'neighbor':
      return [ip(`neigh delete ${item.address} dev ${item.device}`)];
    case 'forwarding':
      return fdbCommands(item, 'delete');
    case 'rules':
      return [{ program: 'nft', line: `delete table ${tableName(item.family)}` }];
    default:
      return [];
  }
}

/**
 * Returns the queries that wait for the veth ends among these links. The end that comes up first drops packets until
 * the kernel updates its state, which can be late on a host that creates or removes many networks.
 */
export function waitCommands(links: readonly Link[]): readonly string[] {
  return links.flatMap(({ type, name }) => (type === 'veth' ? `link show dev ${name}` : []));
}

/**
 * Returns a script that creates a WireGuard device. If the kernel has no WireGuard, it starts wireguard-go, which exits
 * when its device is deleted. That process gets its own session, so that signals for the daemon do not reach it. The
 * device is moved only after `wg set` succeeds, which shows that the process is ready.
 */
function createTunnelScript({ name, keyFile, port }: Wireguard, namespace: string): string {
  // wireguard-go would keep running without its port, so wait until the port is free. A process that was just stopped
  // may still have it.
  const waitForPort =
    `i=0; while [ -n "$(ss -lnuH 'sport = :${port}')" ]; do i=$((i+1)); ` +
    `[ $i -lt 50 ] || { echo 'UDP port ${port}, for encrypted networks, is in use' >&2; exit 1; }; sleep 0.01; done`;
  const create = `{ ip link add ${name} type wireguard 2> /dev/null || setsid wireguard-go ${name}; }`;
  const configure = `wg set ${name} private-key ${keyFile} listen-port ${port}`;
  return `${waitForPort}; ${create} && ${configure} && ip link set ${name} netns ${namespace} || exit`;
}

/** Each peer takes up to 200 bytes of the 128 KiB that `xargs` allows for one command. */
const PEERS_PER_COMMAND = 500;
/** The keepalive interval in seconds. Only the first keepalive matters, because it triggers the handshake. */
const KEEPALIVE_SECONDS = 3_600;

/**
 * Returns the commands that remove and add WireGuard peers. A new peer gets a keepalive immediately. The node that
 * learns of the other last therefore completes the handshake for both, without waiting for a retry.
 */
export function peerCommands(removed: readonly Peer[], added: readonly Peer[]): readonly Command[] {
  const changes = [
    ...removed.map(({ device, publicKey }) => ({ device, text: `peer ${publicKey} remove` })),
    ...added.map(({ device, publicKey, address, endpoint }) => ({
      device,
      text: `peer ${publicKey} endpoint ${endpoint} allowed-ips ${address}/128 persistent-keepalive ${KEEPALIVE_SECONDS}`,
    })),
  ];
  return [...Map.groupBy(changes, ({ device }) => device)].flatMap(([device, all]) =>
    Array.from({ length: Math.ceil(all.length / PEERS_PER_COMMAND) }, (_, index): Command => {
      const chunk = all.slice(index * PEERS_PER_COMMAND, (index + 1) * PEERS_PER_COMMAND);
      return { program: 'wg', line: `set ${device} ${chunk.map(({ text }) => text).join(' ')}` };
    }),
  );
}

function ip(line: string): Command {
  return { program: 'ip', line };
}

/** `ip` would treat `default` as the IPv4 default route. */
function routeTarget(route: Route): string {
  const target = route.to === 'default' && route.family === 6 ? '::/0' : route.to;
  return `${target}${routeQualifiers(route)}`;
}

/** Returns the commands for both FDB entries. The bridge's selects the VXLAN device, and the device's the node. */
function fdbCommands(
  { mac, device, node, only }: Forwarding,
  verb: string,
  deviceFlags = '',
  bridgeFlags = '',
): readonly Command[] {
  const entries = [
    ...(only === 'bridge' ? [] : [`dst ${node} self${deviceFlags}`]),
    ...(only === 'device' ? [] : [`master${bridgeFlags}`]),
  ];
  return entries.map((entry) => ({ program: 'bridge', line: `fdb ${verb} ${mac} dev ${device} ${entry}` }));
}

/** A sysctl that this kernel does not have is skipped. */
function sysctlCommand({ name, value, kernelDefault }: Sysctl): Command {
  const file = `/proc/sys/net/${name}`;
  const isChosen = kernelDefault === undefined ? '' : ` || ! grep -qx ${kernelDefault} ${file}`;
  return { program: 'sh', line: `[ ! -e ${file} ]${isChosen} || echo ${value} > ${file}` };
}
