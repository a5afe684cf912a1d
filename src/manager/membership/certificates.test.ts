import { expect, test } from 'vitest';
import { clusterWithRoot, member } from '../../../test/support/ca/fixtures.ts';
import { node, setUp } from '../../../test/support/manager/dispatcher.ts';
import { put, write } from '../../../test/support/store/fixtures.ts';
import { certificateFacts, newSigningRequest } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { Certificates } from './certificates.ts';

async function worker() {
  const world = setUp({ nodes: 0 });
  const cluster = await clusterWithRoot(world.clock.now());
  const made = await member(cluster, 'w', 'worker', world.clock.now());
  write(world.store, [
    { kind: 'remove', table: 'cluster', id: world.store.cluster()?.ID ?? '' },
    { kind: 'put', table: 'cluster', object: cluster },
    put('node', made.node),
  ]);
  /** What this manager has not applied yet. */
  const news: (() => void)[] = [];
  const certificates = new Certificates({
    ...world,
    view: world.store,
    wall: world.clock,
    caughtUp: async () => news.splice(0).forEach((write) => void write()),
  });
  const shown = certificateFacts(made.own.certificate) ?? expect.unreachable('no certificate');
  const listed = () => node(world.store, made.node.ID).Internal.Certificates?.map(({ Fingerprint }) => Fingerprint);
  return { ...world, certificates, node: made.node, id: made.node.ID, shown, listed, news, roots: made.roots };
}

test('the old certificate is good until the new one is seen', async () => {
  const { certificates, id, shown, listed, roots } = await worker();
  const { request } = await newSigningRequest();
  const { certificate, rootCertificates } = await certificates.renew(id, request, shown);
  expect(rootCertificates).toEqual(roots);
  const fresh = certificateFacts(certificate) ?? expect.unreachable('no certificate');
  expect(fresh).toMatchObject({ nodeId: id, role: 'worker' });
  expect(listed()).toEqual([shown.fingerprint, fresh.fingerprint]);
  certificates.noteSeen(shown);
  certificates.noteSeen(fresh);
  await expect.poll(listed).toEqual([fresh.fingerprint]);
});

test('a node that was removed gets none', async () => {
  const { certificates, shown } = await worker();
  const { request } = await newSigningRequest();
  await expect(certificates.renew('x' as NodeId, request, shown)).rejects.toMatchObject({ code: 'peer-removed' });
});

test('a manager that is behind asks what there is before it turns a node away', async () => {
  const { certificates, store, node, id, shown, news } = await worker();
  write(store, [{ kind: 'remove', table: 'node', id }]);
  news.push(() => write(store, [put('node', node)]));
  const { request } = await newSigningRequest();
  const { certificate } = await certificates.renew(id, request, shown);
  expect(certificateFacts(certificate)).toMatchObject({ nodeId: id });
});

test('a node that asks without end gets one in a while, and others get theirs', async () => {
  const { certificates, clock, id, shown } = await worker();
  const { request } = await newSigningRequest();
  const ask = () =>
    certificates.renew(id, request, shown).then(
      () => 'new',
      ({ code }) => code,
    );
  const answers: string[] = [];
  while (answers.length < 22) answers.push(await ask());
  expect(answers).toEqual([...Array(20).fill('new'), 'renewals-too-many', 'renewals-too-many']);
  await expect(certificates.renew('x' as NodeId, request, shown)).rejects.toMatchObject({ code: 'peer-removed' });
  clock.advance(60_000);
  expect([await ask(), await ask()]).toEqual(['new', 'renewals-too-many']);
});

test('a certificate that was replaced neither comes back nor leads to a new one', async () => {
  const { certificates, id, shown, listed } = await worker();
  const { request } = await newSigningRequest();
  const { certificate } = await certificates.renew(id, request, shown);
  const fresh = certificateFacts(certificate) ?? expect.unreachable('no certificate');
  certificates.noteSeen(fresh);
  await expect.poll(listed).toEqual([fresh.fingerprint]);
  certificates.noteSeen(shown);
  await expect(certificates.renew(id, request, shown)).rejects.toMatchObject({ code: 'certificate-refused' });
  expect(listed()).toEqual([fresh.fingerprint]);
});

test('one that is newer than all that the state knows leads to the next, and is listed when it is seen', async () => {
  const { certificates, id, shown, listed } = await worker();
  const newer = { ...shown, fingerprint: 'ff', validFrom: shown.validFrom + 1_000 };
  certificates.noteSeen(newer);
  await expect.poll(listed).toEqual(['ff']);
  const { request } = await newSigningRequest();
  await certificates.renew(id, request, { ...newer, fingerprint: 'ee', validFrom: newer.validFrom + 1_000 });
  expect(listed()).toEqual(['ee', expect.any(String)]);
});
