import type { LinkKind, NetlinkRequest, NewLink } from '../../os/index.ts';
import {
  FALLBACK_METRIC,
  type Forwarding,
  type Item,
  type Link,
  type Peer,
  type Route,
  type Rules,
  type Veth,
  type Wireguard,
} from './items.ts';
import { HOST_NAMESPACE, isIpv4 } from './names.ts';
import { tableName } from './rules.ts';

/** Changes that are applied in order, in one network namespace (by default, the host's). */
export type Batch = ProgramBatch | NetlinkBatch | WaitBatch;

/** The input for one run of a program. An `sh` batch is a script, so it must not contain any value that another node has chosen. */
export interface ProgramBatch {
  readonly program: 'nft' | 'wg' | 'conntrack' | 'conntrack-used' | 'sh';
  readonly namespace?: string;
  readonly text: string;
}

export interface NetlinkBatch {
  readonly program: 'netlink';
  readonly namespace?: string;
  readonly requests: readonly NetlinkRequest[];
  /** Set for a batch that only deletes links. It is not an error if they have disappeared in the meantime. */
  readonly isDeletion?: true;
}

/** Changes nothing, and only waits until these links are up. */
export interface WaitBatch {
  readonly program: 'wait';
  readonly namespace?: string;
  readonly links: readonly string[];
}

/** Returns a list with one batch, or an empty list if there are no lines. */
export function batch(
  program: ProgramBatch['program'],
  namespace: string,
  lines: readonly string[],
): readonly ProgramBatch[] {
  return lines.length === 0 ? [] : [{ program, ...namespaceField(namespace), text: `${lines.join('\n')}\n` }];
}

/** Returns a list with one batch, or an empty list if there are no requests. */
export function netlinkBatch(namespace: string, requests: readonly NetlinkRequest[]): readonly NetlinkBatch[] {
  return requests.length === 0 ? [] : [{ program: 'netlink', ...namespaceField(namespace), requests }];
}

/**
 * Returns the batch that waits for the veth ends among these links. The end that comes up first drops packets until the
 * kernel updates its state, which can be late on a host that creates or removes many networks.
 */
export function waitBatch(namespace: string, newLinks: readonly Link[]): readonly WaitBatch[] {
  const links = newLinks.filter(({ type }) => type === 'veth').map(({ name }) => name);
  return links.length === 0 ? [] : [{ program: 'wait', ...namespaceField(namespace), links }];
}

function namespaceField(namespace: string): { readonly namespace?: string } {
  return namespace === HOST_NAMESPACE ? {} : { namespace };
}

/** The device group of a sandbox's links that are about to be deleted. */
const DELETION_GROUP = 1;

/**
 * Returns the batch that deletes links. The kernel waits about 30 ms for each request, so the links of a sandbox are
 * deleted as one group. In other namespaces, the group could contain devices that are not Ruche's.
 */
export function deleteLinksBatch(namespace: string, names: readonly string[], isSandbox: boolean): readonly Batch[] {
  const requests = isSandbox && names.length > 1 ? deleteAsGroup(names) : names.map(deleteLink);
  return netlinkBatch(namespace, requests).map((deletion) => ({ ...deletion, isDeletion: true }));
}

function deleteLink(name: string): NetlinkRequest {
  return { object: 'link', action: 'delete', name };
}

function deleteAsGroup(names: readonly string[]): readonly NetlinkRequest[] {
  const group = DELETION_GROUP;
  return [
    ...names.map((name): NetlinkRequest => ({ object: 'link', action: 'set', link: { name, group } })),
    { object: 'link', action: 'delete-group', group },
  ];
}

/** One element of a batch: a netlink request, or a line of a program's input. */
export type Command =
  NetlinkRequest | { readonly object: 'line'; readonly program: 'nft' | 'wg' | 'sh'; readonly line: string };

/** Returns the batches for commands in one namespace: one for each program, and one for all netlink requests. */
export function batchesOf(namespace: string, commands: readonly Command[]): readonly Batch[] {
  const requests = commands.filter((command) => command.object !== 'line');
  const lines = commands.filter((command) => command.object === 'line');
  const programBatches = [...Map.groupBy(lines, ({ program }) => program)].flatMap(([program, ofProgram]) =>
    batch(
      program,
      namespace,
      ofProgram.map(({ line }) => line),
    ),
  );
  return [...netlinkBatch(namespace, requests), ...programBatches];
}

/**
 * The VXLAN source port range. It is large enough to spread connections over links and CPUs. Both hosts track each port
 * as a separate connection, so with the default 28,000 ports a few busy nodes would fill their conntrack tables. An
 * existing device keeps its range, because recreating it would interrupt the network.
 */
const SOURCE_PORTS = [49_152, 49_407] as const;

/**
 * Returns the command that creates a link. It runs in the link's `creationNamespace`, because VXLAN and WireGuard
 * devices keep their sockets in the namespace that created them. A veth end without `peer` needs no command, because
 * its peer creates it.
 */
export function createLinkCommands(link: Link, namespace: string): readonly Command[] {
  const { name, mtu, mac } = link;
  const add = (kind: LinkKind): readonly Command[] => [
    { object: 'link', action: 'add', link: { name, namespace, mtu, mac }, kind },
  ];
  switch (link.type) {
    case 'bridge':
      return add({ type: 'bridge' });
    case 'vxlan':
      return add({ type: 'vxlan', id: link.vxlanId, port: link.port, sourcePorts: SOURCE_PORTS, local: link.local });
    case 'veth':
      return link.peer === undefined ? [] : add({ type: 'veth', peer: link.peer });
    case 'wireguard':
      return [{ object: 'line', program: 'sh', line: createTunnelScript(link, namespace) }];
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
 * @param peer The other end, which stays down.
 */
export function createPortCommand({ name, mtu, master }: BridgePort, peer: NewLink): NetlinkRequest {
  return { object: 'link', action: 'add', link: { name, mtu, master, isUp: true }, kind: { type: 'veth', peer } };
}

/** Returns the namespace in which the command that creates a link must run. */
export function creationNamespace(link: Link): string {
  return (link.type === 'vxlan' ? link.socketNamespace : undefined) ?? HOST_NAMESPACE;
}

/** Returns the command that sets an existing link's attributes and brings it up. */
export function configureLinkCommand({ name, mtu, mac, master }: Link): Command {
  return { object: 'link', action: 'set', link: { name, mtu, mac, master, isUp: true } };
}

/** Returns the commands that create an item or replace one with the same key. */
export function replaceCommands(item: Exclude<Item, Link | Rules | Peer>): readonly Command[] {
  const action = 'replace';
  switch (item.kind) {
    case 'address':
      return [
        { object: 'address', action, device: item.device, address: item.address, isUnique: !isIpv4(item.address) },
      ];
    case 'route':
      return [{ object: 'route', action, ...routeKey(item), via: item.via, isOnLink: item.via !== undefined }];
    case 'neighbor':
      return [{ object: 'neighbor', action, device: item.device, address: item.address, mac: item.mac }];
    case 'forwarding':
      return fdbCommands(item, action);
    case 'setting':
      return [{ object: 'sysctl', name: item.name, value: item.value, ifEqualTo: item.kernelDefault }];
  }
}

/** Returns the commands that remove an item. Links are deleted separately, and sysctls keep their values. */
export function removeCommands(item: Exclude<Item, Peer>): readonly Command[] {
  const action = 'delete';
  switch (item.kind) {
    case 'address':
      return [{ object: 'address', action, device: item.device, address: item.address }];
    case 'route':
      return [{ object: 'route', action, ...routeKey(item) }];
    case 'neighbor':
      return [{ object: 'neighbor', action, device: item.device, address: item.address }];
    case 'forwarding':
      return fdbCommands(item, action);
    case 'rules':
      return [{ object: 'line', program: 'nft', line: `delete table ${tableName(item.family)}` }];
    default:
      return [];
  }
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
  // Ubuntu's AppArmor profile lets wg read a pipe, but no file outside /etc/wireguard. An empty input would remove the key.
  const configure = `key=$(cat ${keyFile}) && echo "$key" | wg set ${name} private-key /dev/stdin listen-port ${port}`;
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
      return { object: 'line', program: 'wg', line: `set ${device} ${chunk.map(({ text }) => text).join(' ')}` };
    }),
  );
}

/** Returns the fields that select a route. */
function routeKey({ family, to, device, table, isFallback }: Route) {
  return { family, to, device, table, metric: isFallback ? FALLBACK_METRIC : undefined };
}

/** Returns the commands for both FDB entries. The bridge's selects the VXLAN device, and the device's the node. */
function fdbCommands({ mac, device, node, only }: Forwarding, action: 'replace' | 'delete'): readonly Command[] {
  const bridgeEntry = { object: 'fdb', action, device, mac } as const;
  const deviceEntry = { ...bridgeEntry, destination: node };
  return [...(only === 'bridge' ? [] : [deviceEntry]), ...(only === 'device' ? [] : [bridgeEntry])];
}
