import { lookup } from 'node:dns/promises';
import { isIP, isIPv4 } from 'node:net';
import { DEFAULT_LISTEN_ADDR } from '../api/index.ts';
import { formatList, formatShellArgument, messageOf, trueFirst } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import {
  COMMAND,
  commandOf,
  DEFAULT_DATA_PATH_PORT,
  ENCRYPTION_LABEL,
  isClusterEncrypted,
  isLoopbackAddress,
  type Node,
  SSH_LABEL,
  type SwarmSpec,
} from '../model/index.ts';
import { type DataPathSettings, type Peer, verifyDataPath } from './data-path.ts';
import { measurePaths, requireWireGuard } from './encryption.ts';
import { provisionError } from './errors.ts';
import { type CheckedMachine, checkMachine, install, runningVersion, startDaemon } from './install.ts';
import { readJoinTokens } from './join-tokens.ts';
import type { Machine, Membership, SshSession } from './machine.ts';
import { connectToNode, getNode, healthProblem, isManager, listNodes, nameOf, updateNode } from './nodes.ts';
import type { Packages } from './packages.ts';
import { mapAll, waitUntilClear } from './wait.ts';

/** The data path of new nodes is checked against at most this many existing ones. */
const MAX_EXISTING_PEERS = 10;
/** The smallest number of managers of which one can fail. */
export const TOLERANT_MANAGERS = 3;

export interface JoinOptions {
  readonly packages: Packages;
  /** The name of the interface for cluster traffic, or `public` for the address that SSH connects to. */
  readonly advertise?: string;
}

export interface NodeSettings {
  readonly role: string;
  readonly labels: Readonly<Record<string, string>>;
}

interface AddOptions extends JoinOptions {
  /** Without a role, `defaultNewManagers` decides. */
  readonly role?: string;
  readonly labels: NodeSettings['labels'];
}

export interface CreateOptions extends JoinOptions {
  readonly managers?: number;
  /** Whether the cluster encrypts its traffic. It is undefined for a restore, which takes its settings from the backup. */
  readonly encryption?: boolean;
  readonly defaultAddrPool?: readonly string[];
  /** Runs before anything is installed, with a manager of the cluster if it already exists. It may reject. */
  readonly beforeChanges?: (manager: Machine | undefined) => Promise<void>;
}

interface JoiningMachine extends CheckedMachine {
  readonly address: string;
  /** Defined if the machine was already in a cluster. */
  readonly membership: Membership | undefined;
}

interface SwarmDetails {
  readonly Spec: SwarmSpec;
  readonly DataPathPort: number;
  readonly DefaultAddrPool?: readonly string[];
}

/** Two managers tolerate no failure, so a second one is added only together with a third. */
function defaultManagerCount(machines: number): number {
  if (machines < TOLERANT_MANAGERS) return 1;
  return machines < 20 ? TOLERANT_MANAGERS : 5;
}

/**
 * Returns how many new nodes become managers if the user names no role. A cluster that grows to three nodes gets three
 * managers, as a new one does. In a larger cluster, the user has already chosen the number.
 *
 * @param existing The nodes of the cluster, without the new ones.
 */
export function defaultNewManagers(existing: readonly Node[], added: number): number {
  const missing = TOLERANT_MANAGERS - existing.filter(isManager).length;
  return existing.length < TOLERANT_MANAGERS && added >= missing ? missing : 0;
}

/** Installs Ruche on the targets and forms a cluster, or completes an earlier attempt. Returns the managers. */
export async function createCluster(
  session: SshSession,
  targets: readonly string[],
  options: CreateOptions,
): Promise<[Machine, ...Machine[]]> {
  const { first, address, hasCluster, join } = await prepareMachines(session, targets, options);
  if (!hasCluster) {
    first.report(`creating the cluster at ${address}`);
    const Spec = { Labels: { [ENCRYPTION_LABEL]: String(options.encryption === true) } };
    await first.call('/swarm/init', { ...nodeFields({ address }), Spec, DefaultAddrPool: options.defaultAddrPool });
  }
  return await join('active');
}

/** Machines that run Ruche, and that may not be a cluster yet. */
export interface PreparedMachines {
  /** The machine that is or becomes the first manager, with the address that it advertises. */
  readonly first: Machine;
  readonly address: string;
  readonly hasCluster: boolean;
  /** Joins the others to the cluster of `first`, gives the new nodes an availability, and returns the managers. */
  join(availability: 'active' | 'pause'): Promise<[Machine, ...Machine[]]>;
}

/** Checks the targets, and installs Ruche on those that are in no cluster. */
export async function prepareMachines(
  session: SshSession,
  targets: readonly string[],
  options: CreateOptions,
): Promise<PreparedMachines> {
  const isActiveManager = ({ membership }: JoiningMachine) => membership?.ControlAvailable === true;
  const candidates = await checkJoiningMachines(session, targets, options);
  candidates.sort((a, b) => trueFirst(isActiveManager(a), isActiveManager(b)));
  const [first] = candidates;
  if (first === undefined) throw provisionError('ssh-target-invalid', { target: '' });
  const { machine } = first;
  const exists = isActiveManager(first);
  if (exists) await requireSameCluster(machine, candidates, options);
  await options.beforeChanges?.(exists ? machine : undefined);
  await installAll(candidates, exists ? machine.daemon : undefined, options.packages);
  const managers = candidates.slice(0, options.managers ?? defaultManagerCount(candidates.length));
  // The settings of a new cluster are known, so a blocked port is found before it exists.
  const isNew = !exists && options.encryption !== undefined;
  if (isNew)
    await verifyConnectivity(candidates, managers, {
      port: DEFAULT_DATA_PATH_PORT,
      isEncrypted: options.encryption === true,
    });
  return {
    first: machine,
    address: first.address,
    hasCluster: exists,
    async join(availability) {
      if (!isNew) await verifyConnectivity(candidates, managers, await readNetwork(machine.daemon));
      await joinAll(machine.daemon, candidates, managers, availability);
      return [machine, ...managers.slice(1).map((manager) => manager.machine)];
    },
  };
}

/** Installs Ruche on the targets and joins them to a cluster, or completes an earlier attempt. Returns the new managers. */
export async function addNodes(
  session: SshSession,
  cluster: DaemonAddress,
  targets: readonly string[],
  options: AddOptions,
): Promise<Machine[]> {
  // This rejects a user who cannot add nodes before anything is installed.
  await readJoinTokens(cluster);
  return await addChecked(session, cluster, await checkJoiningMachines(session, targets, options, cluster), options);
}

/** Checks that a machine is in no cluster and that Ruche can be installed on it. Returns the function that adds it. */
export async function checkNewMachine(
  session: SshSession,
  cluster: DaemonAddress,
  target: string,
  options: JoinOptions,
): Promise<(settings: NodeSettings) => Promise<void>> {
  const candidates = await checkJoiningMachines(session, [target], options, cluster);
  const member = candidates.find(({ membership }) => membership !== undefined);
  if (member !== undefined) throw member.machine.error('it is already in a cluster; name a new machine, or none');
  await requireJoinable(candidates, cluster, options.packages);
  return async (settings) => {
    await addChecked(session, cluster, candidates, { ...options, ...settings });
  };
}

async function addChecked(
  session: SshSession,
  cluster: DaemonAddress,
  candidates: readonly JoiningMachine[],
  options: AddOptions,
): Promise<Machine[]> {
  const existing = (await listNodes(cluster)).filter((node) => !isListed(node, candidates));
  const others = existing
    .filter((node) => healthProblem(node) === undefined)
    .sort((a, b) => trueFirst(isManager(a), isManager(b)));
  const peers: Peer[] = [];
  for (const node of others.slice(0, MAX_EXISTING_PEERS)) {
    await connectToNode(session, node).then(
      (machine) => peers.push(peerOf(machine, node, false)),
      (error) => session.report(nameOf(node), `warning: its data path is not checked: ${messageOf(error)}`),
    );
  }
  await installAll(candidates, cluster, options.packages);
  const requested = options.role === 'manager' ? candidates.length : 0;
  const count = options.role === undefined ? defaultNewManagers(existing, candidates.length) : requested;
  const managers = candidates.slice(0, count);
  await verifyConnectivity(candidates, managers, await readNetwork(cluster), peers);
  await joinAll(cluster, candidates, managers, 'active', options.labels);
  return managers.map(({ machine }) => machine);
}

interface ClusterNetwork extends DataPathSettings {
  /** Absent if the cluster does not exist yet. */
  readonly nodes?: readonly Node[];
}

async function readNetwork(cluster: DaemonAddress): Promise<ClusterNetwork> {
  const { DataPathPort, Spec } = await fetchApi<SwarmDetails>(cluster, '/swarm');
  return { port: DataPathPort, isEncrypted: isClusterEncrypted(Spec), nodes: await listNodes(cluster) };
}

/** Checks that the candidates can exchange the cluster's traffic with each other and with `existing`. It changes nothing. */
async function verifyConnectivity(
  candidates: readonly JoiningMachine[],
  managers: readonly JoiningMachine[],
  network: ClusterNetwork,
  existing: readonly Peer[] = [],
): Promise<void> {
  const peers = await mapAll(candidates, async (candidate): Promise<Peer> => {
    const { machine, address } = candidate;
    const { NodeID } = await machine.membership();
    const node = network.nodes?.find(({ ID }) => ID === NodeID);
    if (node !== undefined) return peerOf(machine, node, managers.includes(candidate));
    if (network.isEncrypted) await requireWireGuard(machine, network.port);
    return { machine, address, managerPort: managers.includes(candidate) ? portOf() : undefined };
  });
  await verifyDataPath([...existing, ...peers], network);
}

const isListed = (node: Node, candidates: readonly JoiningMachine[]) =>
  candidates.some(({ membership }) => membership?.NodeID === node.ID);

/** A node joins as a paused worker, and it gets its label and its tasks only after its identity and its paths have been verified. */
const isUnverified = ({ Spec }: Node) => Spec.Availability === 'pause' && Spec.Labels?.[SSH_LABEL] === undefined;

const nodeFields = ({ address }: Pick<JoiningMachine, 'address'>) => ({
  ListenAddr: DEFAULT_LISTEN_ADDR,
  AdvertiseAddr: address,
  Availability: 'pause',
});

async function checkJoiningMachines(
  session: SshSession,
  targets: readonly string[],
  options: JoinOptions,
  cluster?: DaemonAddress,
): Promise<JoiningMachine[]> {
  const managerAddress = cluster === undefined ? undefined : await findManagerAddress(cluster);
  const addresses = new Map<string, string>();
  return mapAll(await mapAll(targets, (target) => session.connect(target), 1), async (machine) => {
    const checked = await checkMachine(machine, options.packages);
    if (checked.isInSwarm)
      throw machine.error(
        `it is a node of a Docker Swarm, which uses the same ports; move the Swarm with "${COMMAND.migrate}" (see the migration guide), or run there: ${COMMAND.dockerSwarmLeave}`,
      );
    const address = await chooseAddress(machine, options.advertise, managerAddress);
    if (addresses.has(address))
      throw machine.error(
        `${addresses.get(address)} also has the address ${address}; list each machine once, or use --advertise`,
      );
    addresses.set(address, machine.target);
    if (checked.installed === '') return { ...checked, address, membership: undefined };
    await startDaemon(machine);
    // The daemon may still be working on the request of an interrupted run.
    await waitUntilClear(
      { failure: `${machine.target} is busy`, advice: `check it with: ${commandOf({ Kind: 'read-daemon-log' })}` },
      async () =>
        (await machine.membership()).LocalNodeState === 'pending' ? 'it is joining or leaving a cluster' : undefined,
    );
    const membership = await machine.membership();
    if (membership.LocalNodeState === 'locked')
      throw machine.error(`it is locked; unlock it with: ${commandOf({ Kind: 'unlock-manager' })}`);
    return { ...checked, address, membership: membership.LocalNodeState === 'inactive' ? undefined : membership };
  });
}

/** Returns the IPv4 address of a working manager, if the cluster has one. */
async function findManagerAddress(cluster: DaemonAddress): Promise<string | undefined> {
  const managers = (await listNodes(cluster)).filter((node) => isManager(node) && healthProblem(node) === undefined);
  return managers.map(({ Status }) => Status.Addr ?? '').find(isIPv4);
}

/** Returns a script that prints the local address from which a machine reaches `destination`, or nothing if it has no route. */
function sourceAddressScript(destination: string): string {
  return `ip route get ${formatShellArgument(destination)} 2> /dev/null | sed -n 's/.* src //p'`;
}

/**
 * Returns the address that a machine advertises. By default, that is the address from which it reaches `managerAddress`, so
 * that it joins the network that the cluster already uses. In a new cluster, it is the local address of the SSH connection.
 *
 * @throws {RucheError} If the machine, or the interface in `advertise`, has no usable address.
 */
export async function chooseAddress(
  machine: Machine,
  advertise: string | undefined,
  managerAddress: string | undefined,
): Promise<string> {
  if (advertise === 'public') return (await lookup(await machine.hostName(), { order: 'ipv4first' })).address;
  const towardManager = managerAddress === undefined ? [] : [sourceAddressScript(managerAddress)];
  const ofSshConnection = `echo "$1" | cut -d ' ' -f 3`;
  const ofDefaultRoutes = ['192.0.2.1', '2001:db8::1'].map(sourceAddressScript);
  const script =
    advertise === undefined
      ? [...towardManager, ofSshConnection, ...ofDefaultRoutes].join('; ')
      : `ip -o address show dev ${formatShellArgument(advertise)}`;
  const failure = 'it has no address to advertise; choose an interface with --advertise';
  const candidates = (await machine.run(script, failure))
    .split(/[\s/]/)
    .filter((word) => isIP(word) !== 0 && !isLoopbackAddress(word) && !word.startsWith('fe80:'));
  const address = candidates.find(isIPv4) ?? candidates[0];
  if (address === undefined) throw machine.error(failure);
  return address;
}

/** Checks that a manager's cluster is the one that the command describes, and not one that was named by mistake. */
async function requireSameCluster(
  manager: Machine,
  candidates: readonly JoiningMachine[],
  { defaultAddrPool, managers, encryption }: CreateOptions,
): Promise<void> {
  const nodes = await listNodes(manager.daemon);
  const others = nodes.filter((node) => !isListed(node, candidates) && !isUnverified(node));
  if (others.length > 0)
    throw manager.error(
      `it is already in a cluster with ${formatList(others.map(nameOf))}; to extend that cluster, use: ${COMMAND.nodeAdd}`,
    );
  if (managers !== undefined && nodes.filter(isManager).length > managers)
    throw manager.error(
      `its cluster already has more managers; omit --managers, or use: ${COMMAND.nodeUpdate} --role worker NODE`,
    );
  const { DefaultAddrPool, Spec } = await manager.call<SwarmDetails>('/swarm');
  if (encryption === true && !isClusterEncrypted(Spec))
    throw manager.error(
      `its cluster is not encrypted; add --no-encryption, or first run there: ${commandOf({ Kind: 'enable-encryption' })}`,
    );
  if (encryption === false && isClusterEncrypted(Spec))
    throw manager.error(
      `its cluster is encrypted; omit --no-encryption, or first run there: ${commandOf({ Kind: 'decline-encryption' })}`,
    );
  if (defaultAddrPool !== undefined && String(defaultAddrPool) !== String(DefaultAddrPool))
    throw manager.error(
      `its cluster has another address pool; to start over, run on each machine: ${commandOf({ Kind: 'leave-cluster', IsForced: true })}`,
    );
}

/** Throws if a machine belongs to another cluster, or if it would get another version than `cluster` runs. */
async function requireJoinable(
  candidates: readonly JoiningMachine[],
  cluster: DaemonAddress | undefined,
  { version }: Packages,
): Promise<void> {
  const nodes = cluster === undefined ? [] : await listNodes(cluster);
  const required = cluster === undefined ? version : await runningVersion(cluster);
  for (const { machine, membership } of candidates) {
    if (membership !== undefined && !nodes.some(({ ID }) => ID === membership.NodeID))
      throw machine.error(
        `it belongs to another cluster, or was removed from this one; to take it out, run there: ${commandOf({ Kind: 'leave-cluster' })}`,
      );
    if (membership === undefined && required !== version)
      throw machine.error(
        `the cluster runs ${required ?? 'Docker'}, but the packages have version ${version}; use --packages, or first run: ${commandOf({ Kind: 'upgrade-cluster' })}`,
      );
  }
}

/** Installs Ruche on the machines that are in no cluster. The others must belong to `cluster`. */
async function installAll(
  candidates: readonly JoiningMachine[],
  cluster: DaemonAddress | undefined,
  packages: Packages,
): Promise<void> {
  await requireJoinable(candidates, cluster, packages);
  await mapAll(
    candidates.filter(({ membership }) => membership === undefined),
    (candidate) => install(candidate, packages.version),
  );
}

async function joinAll(
  cluster: DaemonAddress,
  candidates: readonly JoiningMachine[],
  managers: readonly JoiningMachine[],
  Availability: 'active' | 'pause',
  labels: NodeSettings['labels'] = {},
): Promise<void> {
  const { Worker: JoinToken } = await readJoinTokens(cluster);
  const { DataPathPort } = await fetchApi<SwarmDetails>(cluster, '/swarm');
  const RemoteAddrs = (await listNodes(cluster)).flatMap(({ ManagerStatus }) => ManagerStatus?.Addr ?? []);
  const advice = `open ${portOf(RemoteAddrs[0])}/tcp on the managers and ${DataPathPort}-${DataPathPort + 2}/udp between all nodes`;
  const waitUntilHealthy = ({ target }: Machine, id: string) =>
    waitUntilClear({ failure: `${target} did not become ready`, advice }, async () =>
      healthProblem(await getNode(cluster, id)),
    );
  const joined = await mapAll(candidates, async (candidate) => {
    const { machine } = candidate;
    if ((await machine.membership()).LocalNodeState === 'inactive') {
      machine.report(`joining the cluster as ${candidate.address}`);
      await machine.call('/swarm/join', { ...nodeFields(candidate), RemoteAddrs, JoinToken }).catch((error) => {
        throw provisionError('condition-not-reached', {
          failure: 'a node could not join',
          reason: messageOf(error),
          advice,
        });
      });
    }
    const { NodeID: id } = await machine.membership();
    await waitUntilHealthy(machine, id);
    const node = await getNode(cluster, id);
    await verifyIdentity(cluster, machine, node);
    return { id, ...peerOf(machine, node, managers.includes(candidate)) };
  });
  await measurePaths(cluster);
  for (const { id, machine, managerPort } of joined) {
    const Role = managerPort === undefined ? 'worker' : 'manager';
    await updateNode(cluster, id, (node) => ({
      Role,
      Labels: { ...node.Spec.Labels, ...labels, [SSH_LABEL]: machine.target },
      ...(isUnverified(node) && { Availability }),
    }));
    await waitUntilHealthy(machine, id);
    machine.report(`ready as a ${Role}`);
  }
}

/**
 * Rejects a machine that claims to be another node. It would become that node's SSH address, to which a reboot or an upgrade
 * sends the unlock key.
 */
export async function verifyIdentity(cluster: DaemonAddress, machine: Machine, node: Node): Promise<void> {
  const recorded = node.Spec.Labels?.[SSH_LABEL];
  if (recorded === machine.target) return;
  if (recorded !== undefined)
    throw machine.error(
      `it claims to be ${nameOf(node)}, whose SSH address is ${recorded}; if that is true, run: ${commandOf({ Kind: 'set-node-label', Label: SSH_LABEL, Value: machine.target, Node: node.ID })}`,
    );
  if (!isManager(node)) return;
  const expected = await readJoinTokens(cluster);
  const { JoinTokens } = await machine.call<{ JoinTokens?: { Manager?: string } }>('/swarm');
  if (JoinTokens?.Manager !== expected.Manager)
    throw machine.error(`it claims to be the manager ${nameOf(node)}, but does not know the managers' join token`);
}

const portOf = (address = DEFAULT_LISTEN_ADDR) => Number(address.split(':').at(-1));

function peerOf(machine: Machine, node: Node, becomesManager: boolean): Peer {
  const managerPort = becomesManager || isManager(node) ? portOf(node.ManagerStatus?.Addr) : undefined;
  return { machine, address: node.Status.Addr ?? '', managerPort };
}
