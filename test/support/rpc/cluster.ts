import type { Clock } from '../../../src/base/index.ts';
import type { ClusterId, NodeId, NodeRole } from '../../../src/model/index.ts';
import { rpcError } from '../../../src/rpc/errors.ts';
import type { PeerCertificate } from '../../../src/rpc/protocol/caller.ts';
import type { Schedule } from '../../../src/rpc/transport/agent/memory-transport.ts';
import type { Authorizer } from '../../../src/rpc/transport/peers/network.ts';
import { Peers, type PeersOptions } from '../../../src/rpc/transport/peers/peers.ts';
import type { RejectionEvent } from '../../../src/rpc/transport/peers/rejection-log.ts';
import { ManualClock } from '../base/manual-clock.ts';
import { SeededRandom } from '../base/seeded-random.ts';
import { MemoryNetwork } from './memory-network.ts';

/** Creates an authorizer that behaves like a manager whose store has these nodes. */
function authorizerFor(roles: Readonly<Record<string, NodeRole>>): Authorizer {
  return ({ nodeId, isTrusted, problem }) => {
    if (problem === 'CERT_HAS_EXPIRED' && roles[nodeId] !== undefined) return 'expired';
    return isTrusted
      ? (roles[nodeId] ?? 'removed')
      : rpcError('certificate-rejected', { problem: problem ?? 'untrusted' });
  };
}

/** The rejections and handler failures that nodes reported. */
export interface RecordedEvents {
  readonly rejections: RejectionEvent[];
  readonly failures: unknown[];
}

export function basePeersOptions(clock: Clock, seed: number, { rejections, failures }: RecordedEvents) {
  return {
    clock,
    random: new SeededRandom(seed),
    onRejected: (event: RejectionEvent) => {
      rejections.push(event);
    },
    onFailed: (_method: string, error: unknown) => {
      failures.push(error);
    },
  };
}

/** Creates an in-memory cluster. A node's name is both its ID and its address, and `roles` acts as the store. */
export function memoryCluster(roles: Record<string, NodeRole>, schedule?: Schedule) {
  const clock = new ManualClock(Date.UTC(2026, 0, 2));
  const network = new MemoryNetwork(schedule);
  const events: RecordedEvents = { rejections: [], failures: [] };
  const soon: Schedule = (run) => {
    void Promise.resolve().then(run);
  };
  let seed = 0;
  const certificateOf = (name: string): PeerCertificate => ({
    nodeId: name as NodeId,
    clusterId: 'cluster' as ClusterId,
    role: roles[name] ?? 'worker',
    fingerprint: name,
    validFrom: 0,
    validUntil: Number.MAX_SAFE_INTEGER,
    isSigned: true,
    isTrusted: true,
  });
  const node = (name: string, overrides: Partial<PeersOptions> = {}): Peers => {
    const certificate = certificateOf(name);
    const peers = new Peers({
      ...basePeersOptions(clock, ++seed, events),
      nodeId: certificate.nodeId,
      network: network.forHost(name, certificate),
      soon,
      authorize: authorizerFor(roles),
      // Workers do not listen.
      addressOf: (nodeId) => (roles[nodeId] === 'manager' ? nodeId : undefined),
      ...overrides,
    });
    if (certificate.role === 'manager') network.listen(name, certificate, (peerLink) => peers.addConnection(peerLink));
    return peers;
  };
  const anonymous = (address: string): Peers =>
    new Peers({
      ...basePeersOptions(clock, ++seed, events),
      network: network.forHost(address),
      soon,
      authorize: () => 'manager',
      addressOf: () => undefined,
    });
  return { ...events, clock, network, roles, node, anonymous, certificateOf };
}
