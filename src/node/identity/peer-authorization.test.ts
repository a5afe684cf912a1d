import { expect, test } from 'vitest';
import { clusterWithRoot, DAY, member } from '../../../test/support/ca/fixtures.ts';
import { certificateFacts } from '../../ca/index.ts';
import type { Cluster, Node, NodeId, NodeRole } from '../../model/index.ts';
import { judgeAsNode, type Knowledge } from './peer-authorization.ts';

interface Known {
  readonly lists: boolean;
  readonly isCurrent: boolean;
  readonly isSettling?: boolean;
  /** The node is listed with a certificate of before; the state was taken up again so many days after the newer one was issued. */
  readonly takenUp?: number;
}

/** What a node makes of another one's certificate, which its store lists or not, so many days after it was issued. */
async function judge(role: NodeRole, days: number, known: Known | undefined) {
  const issuedAt = Date.UTC(2026, 0, 1);
  const made = await clusterWithRoot(issuedAt);
  const Epoch = known?.takenUp === undefined ? 1 : (issuedAt + known.takenUp * DAY) / 1_000;
  const cluster = { ...made, Internal: { ...made.Internal, Epoch } };
  const other = await member(cluster, 'a', role, issuedAt);
  const before = [{ Fingerprint: '00', ValidFrom: issuedAt - 50 * DAY, ValidUntil: issuedAt + 40 * DAY }];
  const old = { ...other.node, Internal: { ...other.node.Internal, Certificates: before } };
  const listed = known?.lists === true ? other.node : old;
  const isThere = known?.lists === true || known?.takenUp !== undefined;
  const nodes = new Map<NodeId, Node>(isThere ? [[listed.ID, listed]] : []);
  const store = { cluster: () => cluster, get: (_table: 'node', id: NodeId) => nodes.get(id) };
  const knowledge = (): Knowledge | undefined =>
    known && { store, isCurrent: known.isCurrent, isSettling: known.isSettling === true };
  const now = issuedAt + days * DAY;
  const facts = certificateFacts(other.own.certificate) ?? expect.unreachable('no certificate');
  const isTrusted = now <= facts.validUntil;
  const verdict = judgeAsNode(knowledge, cluster.ID, { now: () => now })({ ...facts, isSigned: true, isTrusted });
  return typeof verdict === 'string' ? verdict : verdict.code;
}

test('a worker knows managers by their root, and nobody else', async () => {
  expect(await judge('manager', 1, undefined)).toBe('manager');
  expect(await judge('worker', 1, undefined)).toBe('certificate-refused');
});

test('a manager goes by its state; as long as that is old, managers that it does not know of are let in as well', async () => {
  expect(await judge('worker', 1, { lists: true, isCurrent: true })).toBe('worker');
  expect(await judge('manager', 1, { lists: false, isCurrent: true })).toBe('removed');
  expect(await judge('manager', 1, { lists: false, isCurrent: false })).toBe('manager');
  expect(await judge('worker', 1, { lists: false, isCurrent: false })).toBe('removed');
});

test('a manager without a leader lets no former one in that it knows to be one', async () => {
  const issuedAt = Date.UTC(2026, 0, 1);
  const cluster = await clusterWithRoot(issuedAt);
  const { node, own } = await member(cluster, 'a', 'manager', issuedAt);
  const facts = certificateFacts(own.certificate) ?? expect.unreachable('no certificate');
  const judgeBy = (known: Node | undefined, internal: Partial<Cluster['Internal']> = {}, isInLog = false) => {
    const seen = { ...cluster, Internal: { ...cluster.Internal, ...internal } };
    const store = { cluster: () => seen, get: () => known };
    const knowledge = () => ({ store, isCurrent: false, isSettling: true, sharesLog: () => isInLog });
    const judge = judgeAsNode(knowledge, cluster.ID, { now: () => issuedAt + DAY });
    const verdict = judge({ ...facts, isSigned: true, isTrusted: true });
    return typeof verdict === 'string' ? verdict : verdict.code;
  };
  const demoted: Node = { ...node, Internal: { ...node.Internal, Role: 'worker' } };
  expect(judgeBy(demoted)).toBe('worker');
  const listing = (days: number): Node => {
    const certificate = { Fingerprint: '00', ValidFrom: issuedAt + days * DAY, ValidUntil: issuedAt + 90 * DAY };
    return { ...demoted, Internal: { ...demoted.Internal, Certificates: [certificate] } };
  };
  expect(judgeBy(listing(1))).toBe('certificate-refused');
  expect(judgeBy(undefined, { FormerManagers: [{ ID: node.ID, Until: issuedAt + 90 * DAY }] })).toBe('removed');
  // Promoted, or joined, since: it can't know.
  expect(judgeBy(listing(-1))).toBe('manager');
  expect(judgeBy(undefined)).toBe('manager');
  // Promoted again with the certificate that it had: the log says so before the state does.
  expect(judgeBy(demoted, {}, true)).toBe('manager');
  expect(judgeBy(listing(1), {}, true)).toBe('certificate-refused');
});

test('managers that were all off for longer than their certificates live find each other', async () => {
  expect(await judge('manager', 100, { lists: true, isCurrent: false })).toBe('manager');
  expect(await judge('manager', 100, { lists: true, isCurrent: true })).toBe('expired');
  // They have a leader now, and are about to renew by it: it would lose them.
  expect(await judge('manager', 100, { lists: true, isCurrent: true, isSettling: true })).toBe('manager');
  expect(await judge('worker', 100, { lists: true, isCurrent: true, isSettling: true })).toBe('expired');
});

test('nodes that renewed after what a survivor or a backup knows are let in, as long as those certificates may be good', async () => {
  expect(await judge('worker', 8, { lists: false, isCurrent: true, takenUp: 7 })).toBe('worker');
  expect(await judge('worker', 89, { lists: false, isCurrent: true, takenUp: -2 })).toBe('certificate-refused');
});
