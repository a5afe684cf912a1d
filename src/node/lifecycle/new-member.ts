import { DEFAULT_LISTEN_ADDR, type NodeAddresses, type ResolvedInit, type ResolvedJoin } from '../../api/index.ts';
import { RucheError } from '../../base/index.ts';
import {
  certificateEntry,
  createJoinToken,
  createUnlockKey,
  initialIssuer,
  issueNodeCertificate,
  type NodeKeys,
  newSigningRequest,
  parseNodeCertificate,
  trustInfo,
} from '../../ca/index.ts';
import { warnOnLowPathMtu } from '../../diagnostics/index.ts';
import { bootstrap } from '../../manager/index.ts';
import {
  type ClusterId,
  certificateExpiryMs,
  defaultSwarmSpec,
  type NetworkId,
  type NodeDescription,
  type NodeId,
  newId,
  newLogKey,
} from '../../model/index.ts';
import { hostRanges } from '../../network/index.ts';
import type { Transaction } from '../../store/index.ts';
import { DATA_KEY_BYTES } from '../../wal/index.ts';
import { hostInterfaces, parseRemoteAddress, probeListen, splitAddress, withPort } from '../address.ts';
import { nodeError } from '../errors.ts';
import type { MemberContext } from '../member-context.ts';
import { interfaceOf } from './address-change.ts';
import { joinAt } from './join.ts';
import type { MemberFile } from './member-file.ts';
import { applyConfiguration, withInternal } from './node-description.ts';

type Context = Pick<MemberContext, 'clock' | 'wall' | 'random' | 'log' | 'configuration'>;

/** The state of a new member. `bootstrap` is the first Raft entry if the node creates a swarm. */
export interface NewMember {
  readonly member: MemberFile;
  readonly keys: NodeKeys;
  readonly bootstrap?: Transaction;
}

/** Builds the node description that a host submits when it creates or joins a swarm. */
export async function describeNewNode(
  { node, configuration, version }: MemberContext,
  { advertise }: Pick<ResolvedJoin, 'advertise'>,
  signal: AbortSignal,
): Promise<NodeDescription> {
  const described = await node.engine.describe(signal);
  const managerAddress = advertise && withPort(advertise.host, advertise.port);
  const details = { version, managerAddress, network: node.network, ranges: hostRanges() };
  return { ...described, ...withInternal(applyConfiguration(configuration, described), details) };
}

/** Creates the initial state of a new swarm: its CA, this node's keys and the first Raft entry. */
export async function newSwarm(
  { wall, random, configuration }: Context,
  init: ResolvedInit,
  description: NodeDescription,
): Promise<Required<NewMember>> {
  const nodeId = newId(random) as NodeId;
  const clusterId = newId(random) as ClusterId;
  const spec = { ...defaultSwarmSpec, ...init.request.Spec };
  const root = await initialIssuer(init.caConfig, wall.now());
  const identity = await issueNodeCertificate(
    root,
    { nodeId, clusterId, role: 'manager' },
    { now: wall.now(), expiryMs: certificateExpiryMs(spec) },
  );
  const tlsInfo = trustInfo(root.certificate);
  const isLocked = init.request.AutoLockManagers === true || spec.EncryptionConfig?.AutoLockManagers === true;
  const unlockKey = isLocked ? createUnlockKey(random) : undefined;
  const firstEntry = bootstrap({
    ingressId: newId(random) as NetworkId,
    request: init.request,
    clusterId,
    nodeId,
    certificate: certificateEntry(identity.certificate),
    authority: {
      rootCertificate: root.certificate,
      rootKey: root.privateKey,
      workerJoinToken: createJoinToken(root.certificate, random),
      managerJoinToken: createJoinToken(root.certificate, random),
      logKey: newLogKey(random),
      tlsInfo,
      ...(unlockKey !== undefined && { unlockKey }),
    },
    managerAddress: withPort(init.advertise.host, init.advertise.port),
    nodeAddress: init.advertise.host,
    description: { ...description, TLSInfo: tlsInfo },
  });
  const rootCertificates = [root.certificate];
  const keys = {
    dataKey: random.bytes(DATA_KEY_BYTES),
    identity: { nodeId, ...identity, rootCertificates },
    // Version 0 is older than any lock setting from the cluster.
    ...(unlockKey !== undefined && { lock: { version: 0, unlockKey } }),
  };
  const member = {
    ...addressFields(nodeId, init),
    role: 'manager',
    epoch: 1,
    engine: configuration.engine,
    managers: [],
  } as const;
  return { member, keys, bootstrap: firstEntry };
}

/** Joins a swarm through the manager at `remoteAddress` and returns the resulting member and keys. */
export async function joinSwarm(
  context: Context & Pick<MemberContext, 'node'>,
  { request, listen, advertise, dataPathHost }: ResolvedJoin,
  remoteAddress: string,
  description: NodeDescription,
  signal: AbortSignal,
): Promise<NewMember> {
  const { random, configuration } = context;
  const remote = parseRemoteAddress(remoteAddress);
  const signing = await newSigningRequest();
  const problem = await probeListen(listen);
  const message = {
    kind: 'join',
    version: 1,
    token: request.JoinToken ?? '',
    request: signing.request,
    // The API has already validated the value.
    availability: (request.Availability ?? 'active') as 'active' | 'pause' | 'drain',
    description,
    ...(advertise === undefined ? {} : { address: advertise.host }),
    ...(problem === undefined ? {} : { listenProblem: problem }),
    ...(dataPathHost !== undefined && { dataPathAddress: dataPathHost }),
  } as const;
  const { portProber } = context.node.network.status;
  const joined = await joinAt(context, { address: remote, portProber }, message, signal).catch((error: unknown) => {
    // Log the failure here, because no manager sees a token for another swarm or a man-in-the-middle attack.
    if (error instanceof RucheError)
      context.log.warn({ address: remote, code: error.code, reason: error.message }, 'failed to join the swarm');
    throw error;
  });
  const { nodeId, address, managers, certificate, rootCertificates } = joined;
  // The node has joined, so the MTU check runs in the background.
  void warnOnLowPathMtu({ manager: splitAddress(remote).host, localAddress: dataPathHost ?? address }, context.log);
  const host = { host: address, port: advertise?.port ?? listen.port };
  const member: MemberFile = {
    ...addressFields(nodeId, { advertise: host, listen, ...(dataPathHost !== undefined && { dataPathHost }) }),
    role: parseNodeCertificate(certificate)?.role ?? 'worker',
    ...(advertise === undefined && { usesObservedAddress: true }),
    engine: configuration.engine,
    epoch: joined.epoch,
    managers,
  };
  const identity = { nodeId, certificate, privateKey: signing.privateKey, rootCertificates };
  return { member, keys: { dataKey: random.bytes(DATA_KEY_BYTES), identity } };
}

/** Returns the member with force-new-cluster pending and with the addresses from the init request. */
export function withForceNewCluster(
  { dataPathHost: _former, ...member }: MemberFile,
  init: ResolvedInit,
  epoch: number,
): MemberFile {
  return { ...member, ...addressFields(member.nodeId, init), managers: [], forceNewCluster: true, epoch };
}

/** Rejects a request to reconnect `member` that names other addresses than the member has. */
export function requireSameAddresses(
  member: MemberFile,
  { request, listen, advertise, dataPathHost }: ResolvedJoin,
): void {
  const requireSame = (option: string, requested: string, current: string): void => {
    if (requested !== current) throw nodeError('rejoin-address-changed', { option, current });
  };
  const { listenHost, listenPort, advertiseHost, advertisePort } = member;
  // The Docker CLI sends the default listen address if the option is omitted.
  if (request.ListenAddr && request.ListenAddr !== DEFAULT_LISTEN_ADDR)
    requireSame('--listen-addr', withPort(listen.host, listen.port), withPort(listenHost, listenPort));
  if (request.AdvertiseAddr && advertise !== undefined)
    requireSame('--advertise-addr', withPort(advertise.host, advertise.port), withPort(advertiseHost, advertisePort));
  if (dataPathHost !== undefined) requireSame('--data-path-addr', dataPathHost, member.dataPathHost ?? advertiseHost);
}

/** Returns a member's listen, advertise and data path addresses. */
export function memberAddresses(member: MemberFile): NodeAddresses {
  const { advertiseHost, advertisePort, listenHost, listenPort, dataPathHost } = member;
  return {
    listen: { host: listenHost, port: listenPort },
    advertise: { host: advertiseHost, port: advertisePort },
    ...(dataPathHost !== undefined && { dataPathHost }),
  };
}

function addressFields(
  nodeId: NodeId,
  { advertise, listen, dataPathHost }: NodeAddresses,
): Omit<MemberFile, 'role' | 'managers'> {
  return {
    nodeId,
    advertiseHost: advertise.host,
    advertisePort: advertise.port,
    advertiseInterface: interfaceOf(advertise.host, hostInterfaces()),
    listenHost: listen.host,
    listenPort: listen.port,
    ...(dataPathHost !== undefined && { dataPathHost }),
  };
}
