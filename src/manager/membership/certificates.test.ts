import { expect, test } from 'vitest';
import { clusterWithRoot, member } from '../../../test/support/ca/fixtures.ts';
import { node, setUp } from '../../../test/support/manager/dispatcher.ts';
import { put, write } from '../../../test/support/store/fixtures.ts';
import { newSigningRequest, parseNodeCertificate } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { CertificateIssuer } from './certificates.ts';

async function setUpWorker() {
  const world = setUp({ nodes: 0 });
  const cluster = await clusterWithRoot(world.clock.now());
  const created = await member(cluster, 'w', 'worker', world.clock.now());
  write(world.store, [
    { kind: 'remove', table: 'cluster', id: world.store.cluster()?.ID ?? '' },
    { kind: 'put', table: 'cluster', object: cluster },
    put('node', created.node),
  ]);
  /** Writes that this manager has not applied yet. */
  const unappliedWrites: (() => void)[] = [];
  const certificates = new CertificateIssuer({
    ...world,
    view: world.store,
    wall: world.clock,
    caughtUp: async () => unappliedWrites.splice(0).forEach((write) => void write()),
  });
  const peerCertificate = parseNodeCertificate(created.credentials.certificate) ?? expect.unreachable('no certificate');
  const listed = () => node(world.store, created.node.ID).Internal.Certificates?.map(({ Fingerprint }) => Fingerprint);
  return {
    ...world,
    certificates,
    node: created.node,
    id: created.node.ID,
    peerCertificate,
    listed,
    unappliedWrites,
    roots: created.roots,
  };
}

test('keeps the old certificate valid until the node presents the new one', async () => {
  const { certificates, id, peerCertificate, listed, roots } = await setUpWorker();
  const { request } = await newSigningRequest();
  const { certificate, rootCertificates } = await certificates.renew(id, request, peerCertificate);
  expect(rootCertificates).toEqual(roots);
  const fresh = parseNodeCertificate(certificate) ?? expect.unreachable('no certificate');
  expect(fresh).toMatchObject({ nodeId: id, role: 'worker' });
  expect(listed()).toEqual([peerCertificate.fingerprint, fresh.fingerprint]);
  certificates.recordSeen(peerCertificate);
  certificates.recordSeen(fresh);
  await expect.poll(listed).toEqual([fresh.fingerprint]);
});

test('denies renewal to a removed node', async () => {
  const { certificates, peerCertificate } = await setUpWorker();
  const { request } = await newSigningRequest();
  await expect(certificates.renew('x' as NodeId, request, peerCertificate)).rejects.toMatchObject({
    code: 'peer-removed',
  });
});

test('catches up with the Raft log before denying a renewal', async () => {
  const { certificates, store, node, id, peerCertificate, unappliedWrites } = await setUpWorker();
  write(store, [{ kind: 'remove', table: 'node', id }]);
  unappliedWrites.push(() => write(store, [put('node', node)]));
  const { request } = await newSigningRequest();
  const { certificate } = await certificates.renew(id, request, peerCertificate);
  expect(parseNodeCertificate(certificate)).toMatchObject({ nodeId: id });
});

test('rate-limits renewals per node without affecting other nodes', async () => {
  const { certificates, clock, id, peerCertificate } = await setUpWorker();
  const { request } = await newSigningRequest();
  const renew = () =>
    certificates.renew(id, request, peerCertificate).then(
      () => 'new',
      ({ code }) => code,
    );
  const results: string[] = [];
  while (results.length < 22) results.push(await renew());
  expect(results).toEqual([...Array(20).fill('new'), 'renewals-too-many', 'renewals-too-many']);
  await expect(certificates.renew('x' as NodeId, request, peerCertificate)).rejects.toMatchObject({
    code: 'peer-removed',
  });
  clock.advance(60_000);
  expect([await renew(), await renew()]).toEqual(['new', 'renewals-too-many']);
});

test('neither reinstates nor renews a replaced certificate', async () => {
  const { certificates, id, peerCertificate, listed } = await setUpWorker();
  const { request } = await newSigningRequest();
  const { certificate } = await certificates.renew(id, request, peerCertificate);
  const fresh = parseNodeCertificate(certificate) ?? expect.unreachable('no certificate');
  certificates.recordSeen(fresh);
  await expect.poll(listed).toEqual([fresh.fingerprint]);
  certificates.recordSeen(peerCertificate);
  await expect(certificates.renew(id, request, peerCertificate)).rejects.toMatchObject({
    code: 'certificate-rejected',
  });
  expect(listed()).toEqual([fresh.fingerprint]);
});

test('accepts and renews a certificate that is newer than all stored ones', async () => {
  const { certificates, id, peerCertificate, listed } = await setUpWorker();
  const newer = { ...peerCertificate, fingerprint: 'ff', validFrom: peerCertificate.validFrom + 1_000 };
  certificates.recordSeen(newer);
  await expect.poll(listed).toEqual(['ff']);
  const { request } = await newSigningRequest();
  await certificates.renew(id, request, { ...newer, fingerprint: 'ee', validFrom: newer.validFrom + 1_000 });
  expect(listed()).toEqual(['ee', expect.any(String)]);
});
