import type { Place, ResolvedInit, ResolvedJoin } from '../../api/index.ts';
import { RucheError } from '../../base/index.ts';
import {
  certificateFacts,
  createJoinToken,
  createRoot,
  createUnlockKey,
  issueNodeCertificate,
  listed,
  type NodeKeys,
  newSigningRequest,
  ownRoot,
  trustInfo,
} from '../../ca/index.ts';
import { warnOfNarrowWay } from '../../diagnostics/index.ts';
import { bootstrap } from '../../manager/index.ts';
import {
  type ClusterId,
  certificateExpiryMs,
  defaultSwarmSpec,
  type NetworkId,
  type NodeDescription,
  type NodeId,
  newId,
} from '../../model/index.ts';
import { joinTransport, tlsNetwork } from '../../rpc/index.ts';
import type { Transaction } from '../../store/index.ts';
import { DATA_KEY_BYTES } from '../../wal/index.ts';
import { listenProblem, machineInterfaces, remoteAddress, splitAddress, withPort } from '../address.ts';
import type { MemberContext } from '../context.ts';
import { judgeByRoot } from '../identity/peer-authorization.ts';
import { meansOf, peerBasics } from '../identity/peers.ts';
import { interfaceOf } from './address-change.ts';
import { joinCluster } from './join.ts';
import type { Member } from './member-file.ts';
import { asConfigured, withInternal } from './node-description.ts';

type Context = Pick<MemberContext, 'clock' | 'wall' | 'random' | 'log' | 'configuration'>;

/** What a node is to become; with a first entry where it begins a swarm. */
export interface NewMember {
  readonly member: Member;
  readonly keys: NodeKeys;
  readonly first?: Transaction;
}

/** What a machine says of itself when it becomes a node. */
export async function describeNew(
  { node, configuration, version }: MemberContext,
  { advertise }: Pick<ResolvedJoin, 'advertise'>,
  signal: AbortSignal,
): Promise<NodeDescription> {
  const described = await node.engine.describe(signal);
  const managerAddress = advertise && withPort(advertise.host, advertise.port);
  const more = { version, managerAddress, network: node.network };
  return { ...described, ...withInternal(asConfigured(configuration, described), more) };
}

/** What a new swarm begins with: its authority, this node's keys, and the first entry of its log. */
export async function newSwarm(
  { wall, random, configuration }: Context,
  init: ResolvedInit,
  description: NodeDescription,
): Promise<{ readonly member: Member; readonly keys: NodeKeys; readonly first: Transaction }> {
  const nodeId = newId(random) as NodeId;
  const clusterId = newId(random) as ClusterId;
  const spec = { ...defaultSwarmSpec, ...init.request.Spec };
  const root = (await ownRoot(init.authority, wall.now())) ?? (await createRoot(wall.now()));
  const identity = await issueNodeCertificate(
    root,
    { nodeId, clusterId, role: 'manager' },
    { now: wall.now(), expiryMs: certificateExpiryMs(spec) },
  );
  const tlsInfo = trustInfo(root.certificate);
  const isLocked = init.request.AutoLockManagers === true || spec.EncryptionConfig?.AutoLockManagers === true;
  const unlockKey = isLocked ? createUnlockKey(random) : undefined;
  const first = bootstrap({
    ingressId: newId(random) as NetworkId,
    request: init.request,
    clusterId,
    nodeId,
    certificate: listed(identity.certificate),
    authority: {
      rootCertificate: root.certificate,
      rootKey: root.privateKey,
      workerJoinToken: createJoinToken(root.certificate, random),
      managerJoinToken: createJoinToken(root.certificate, random),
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
    // Older than anything that the cluster will say.
    ...(unlockKey !== undefined && { lock: { version: 0, unlockKey } }),
  };
  const member = {
    ...addressesOf(nodeId, init),
    role: 'manager',
    epoch: 1,
    engine: configuration.engine,
    managers: [],
  } as const;
  return { member, keys, first };
}

/** Asks a manager to let this machine in; what it then is. */
export async function joinedMember(
  context: Context,
  { request, listen, advertise, dataPathHost }: ResolvedJoin,
  description: NodeDescription,
  signal: AbortSignal,
): Promise<{ readonly member: Member; readonly keys: NodeKeys }> {
  const { clock, wall, random, configuration } = context;
  const remote = remoteAddress(request.RemoteAddrs?.[0] ?? '');
  const transport = joinTransport({
    ...peerBasics(context),
    address: remote,
    network: (roots) => tlsNetwork(meansOf({ identity: () => undefined, roots: () => roots }), clock),
    judge: judgeByRoot(undefined, wall),
  });
  const signing = await newSigningRequest();
  const problem = await listenProblem(listen);
  const message = {
    kind: 'join',
    version: 1,
    token: request.JoinToken ?? '',
    request: signing.request,
    // The API let no other word pass.
    availability: (request.Availability ?? 'active') as 'active' | 'pause' | 'drain',
    description,
    ...(advertise === undefined ? {} : { address: advertise.host }),
    ...(problem === undefined ? {} : { listenProblem: problem }),
  } as const;
  const joined = await joinCluster({ clock, transport, address: remote, message }, signal).catch((error: unknown) => {
    // Of a token of another swarm, or somebody in between, no manager hears.
    if (error instanceof RucheError)
      context.log.warn({ address: remote, code: error.code, reason: error.message }, 'swarm not joined');
    throw error;
  });
  const { nodeId, address, managers, certificate, rootCertificates } = joined;
  // In its own time: the node is in.
  void warnOfNarrowWay({ manager: splitAddress(remote).host, own: dataPathHost ?? address }, context.log);
  const host = { host: address, port: advertise?.port ?? listen.port };
  const member: Member = {
    ...addressesOf(nodeId, { advertise: host, listen, ...(dataPathHost !== undefined && { dataPathHost }) }),
    role: certificateFacts(certificate)?.role ?? 'worker',
    ...(advertise === undefined && { isAddressSeen: true }),
    engine: configuration.engine,
    epoch: joined.epoch,
    managers,
  };
  const identity = { nodeId, certificate, privateKey: signing.privateKey, rootCertificates };
  return { member, keys: { dataKey: random.bytes(DATA_KEY_BYTES), identity } };
}

/** A manager that is to go on as the only one of its swarm, at the place that it is given anew. */
export function survivorOf({ dataPathHost: _former, ...member }: Member, place: ResolvedInit, epoch: number): Member {
  return { ...member, ...addressesOf(member.nodeId, place), managers: [], isSurvivor: true, epoch };
}

/** Where a member is, as it was told when it became one. */
export function placeOf({ advertiseHost, advertisePort, listenHost, listenPort, dataPathHost }: Member): Place {
  return {
    listen: { host: listenHost, port: listenPort },
    advertise: { host: advertiseHost, port: advertisePort },
    ...(dataPathHost !== undefined && { dataPathHost }),
  };
}

function addressesOf(nodeId: NodeId, { advertise, listen, dataPathHost }: Place): Omit<Member, 'role' | 'managers'> {
  const addresses = {
    advertiseHost: advertise.host,
    advertisePort: advertise.port,
    advertiseInterface: interfaceOf(advertise.host, machineInterfaces()),
    listenHost: listen.host,
    listenPort: listen.port,
  };
  return { nodeId, ...addresses, ...(dataPathHost !== undefined && { dataPathHost }) };
}
