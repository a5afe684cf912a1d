import { expect, test } from 'vitest';
import { clusterWithRoot, DAY, member } from '../../../test/support/ca/fixtures.ts';
import { parseNodeCertificate } from '../../ca/index.ts';
import type { Cluster, Node, NodeId, NodeRole } from '../../model/index.ts';
import { type AuthorizationState, nodeAuthorizer } from './peer-authorization.ts';

interface StoreScenario {
  readonly listsCertificate: boolean;
  readonly isCurrent: boolean;
  readonly isInExpiryGrace?: boolean;
  /**
   * If set, the store lists an older certificate, and the cluster was recovered this many days after the newer one was
   * issued.
   */
  readonly recoveredAfterDays?: number;
}

/** Returns the result of authorizing a peer's certificate `days` days after it was issued. */
async function authorize(role: NodeRole, days: number, scenario: StoreScenario | undefined) {
  const issuedAt = Date.UTC(2026, 0, 1);
  const created = await clusterWithRoot(issuedAt);
  const Epoch = scenario?.recoveredAfterDays === undefined ? 1 : (issuedAt + scenario.recoveredAfterDays * DAY) / 1_000;
  const cluster = { ...created, Internal: { ...created.Internal, Epoch } };
  const other = await member(cluster, 'a', role, issuedAt);
  const before = [{ Fingerprint: '00', ValidFrom: issuedAt - 50 * DAY, ValidUntil: issuedAt + 40 * DAY }];
  const old = { ...other.node, Internal: { ...other.node.Internal, Certificates: before } };
  const listed = scenario?.listsCertificate === true ? other.node : old;
  const hasNode = scenario?.listsCertificate === true || scenario?.recoveredAfterDays !== undefined;
  const nodes = new Map<NodeId, Node>(hasNode ? [[listed.ID, listed]] : []);
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const getState = (): AuthorizationState | undefined =>
    scenario && { store, isCurrent: scenario.isCurrent, isInExpiryGrace: scenario.isInExpiryGrace === true };
  const now = issuedAt + days * DAY;
  const info = parseNodeCertificate(other.credentials.certificate) ?? expect.unreachable('no certificate');
  const isTrusted = now <= info.validUntil;
  const result = nodeAuthorizer(getState, cluster.ID, { now: () => now })({ ...info, isSigned: true, isTrusted });
  return typeof result === 'string' ? result : result.code;
}

test('a worker accepts only managers, and verifies them by the root CA', async () => {
  expect(await authorize('manager', 1, undefined)).toBe('manager');
  expect(await authorize('worker', 1, undefined)).toBe('certificate-rejected');
});

test('a manager authorizes by its store, and also accepts unknown managers while the store is stale', async () => {
  expect(await authorize('worker', 1, { listsCertificate: true, isCurrent: true })).toBe('worker');
  expect(await authorize('manager', 1, { listsCertificate: false, isCurrent: true })).toBe('removed');
  expect(await authorize('manager', 1, { listsCertificate: false, isCurrent: false })).toBe('manager');
  expect(await authorize('worker', 1, { listsCertificate: false, isCurrent: false })).toBe('removed');
});

test('a manager without a leader does not accept a known former manager as a manager', async () => {
  const issuedAt = Date.UTC(2026, 0, 1);
  const cluster = await clusterWithRoot(issuedAt);
  const { node, credentials } = await member(cluster, 'a', 'manager', issuedAt);
  const info = parseNodeCertificate(credentials.certificate) ?? expect.unreachable('no certificate');
  const authorizeWith = (
    storedNode: Node | undefined,
    internal: Partial<Cluster['Internal']> = {},
    isInLog = false,
  ) => {
    const storedCluster = { ...cluster, Internal: { ...cluster.Internal, ...internal } };
    const store = { cluster: () => storedCluster, get: () => storedNode };
    const getState = () => ({ store, isCurrent: false, isInExpiryGrace: true, isRaftMember: () => isInLog });
    const authorizer = nodeAuthorizer(getState, cluster.ID, { now: () => issuedAt + DAY });
    const result = authorizer({ ...info, isSigned: true, isTrusted: true });
    return typeof result === 'string' ? result : result.code;
  };
  const demoted: Node = { ...node, Internal: { ...node.Internal, Role: 'worker' } };
  expect(authorizeWith(demoted)).toBe('worker');
  const withCertificateFrom = (days: number): Node => {
    const certificate = { Fingerprint: '00', ValidFrom: issuedAt + days * DAY, ValidUntil: issuedAt + 90 * DAY };
    return { ...demoted, Internal: { ...demoted.Internal, Certificates: [certificate] } };
  };
  expect(authorizeWith(withCertificateFrom(1))).toBe('certificate-rejected');
  expect(authorizeWith(undefined, { FormerManagers: [{ ID: node.ID, Until: issuedAt + 90 * DAY }] })).toBe('removed');
  // The peer may have been promoted or have joined since the store was last updated.
  expect(authorizeWith(withCertificateFrom(-1))).toBe('manager');
  expect(authorizeWith(undefined)).toBe('manager');
  // The peer was promoted again with its old certificate. The Raft log shows this before the store does.
  expect(authorizeWith(demoted, {}, true)).toBe('manager');
  expect(authorizeWith(withCertificateFrom(1), {}, true)).toBe('certificate-rejected');
});

test('a lagging manager accepts a promoted node whose two certificates start at the same time', async () => {
  const now = Date.UTC(2026, 0, 1);
  const cluster = await clusterWithRoot(now);
  const { node } = await member(cluster, 'a', 'worker', now);
  const { credentials } = await member(cluster, 'a', 'manager', now);
  const info = parseNodeCertificate(credentials.certificate) ?? expect.unreachable('no certificate');
  expect(node.Internal.Certificates).toMatchObject([{ ValidFrom: info.validFrom }]);
  const authorizeWith = (internal: Partial<Node['Internal']>) => {
    const store = { cluster: () => cluster, get: () => ({ ...node, Internal: { ...node.Internal, ...internal } }) };
    const getState = () => ({ store, isCurrent: false, isInExpiryGrace: false });
    return nodeAuthorizer(getState, cluster.ID, { now: () => now })({ ...info, isSigned: true, isTrusted: true });
  };
  expect(authorizeWith({ Role: 'manager' })).toBe('manager');
  // The store has seen this certificate, so it has been replaced.
  for (const Role of ['manager', 'worker'] as const)
    expect(authorizeWith({ Role, ManagerCertExpiry: info.validUntil })).toMatchObject({ code: 'certificate-rejected' });
});

test('managers accept each other after all were offline for longer than their certificate lifetime', async () => {
  expect(await authorize('manager', 100, { listsCertificate: true, isCurrent: false })).toBe('manager');
  expect(await authorize('manager', 100, { listsCertificate: true, isCurrent: true })).toBe('expired');
  // A leader was just elected. It would lose quorum if it rejected the managers before they renewed.
  expect(await authorize('manager', 100, { listsCertificate: true, isCurrent: true, isInExpiryGrace: true })).toBe(
    'manager',
  );
  expect(await authorize('worker', 100, { listsCertificate: true, isCurrent: true, isInExpiryGrace: true })).toBe(
    'expired',
  );
});

test('accepts certificates newer than a recovered store until they would have expired', async () => {
  expect(await authorize('worker', 8, { listsCertificate: false, isCurrent: true, recoveredAfterDays: 7 })).toBe(
    'worker',
  );
  expect(await authorize('worker', 89, { listsCertificate: false, isCurrent: true, recoveredAfterDays: -2 })).toBe(
    'certificate-rejected',
  );
});
