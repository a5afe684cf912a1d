import { expect, test } from 'vitest';
import { SeededRandom } from '../../../../test/support/base/seeded-random.ts';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { clusterObject, nodeObject, put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import { payloadCreation } from '../../../control/index.ts';
import { certificateId } from '../../../model/index.ts';
import type { ManagerMessage } from '../../../rpc/index.ts';
import { type Change, Store } from '../../../store/index.ts';
import { CertificatePublisher } from './ingress-certificates.ts';

function certificate(Host: string): Change {
  const meta = { ID: certificateId(Host), Version: { Index: 0 }, CreatedAt: '', UpdatedAt: '' };
  const Spec = { Host, Source: 'internal', Origin: '', ExpiresAt: 0, RenewAt: 0 } as const;
  return {
    kind: 'put',
    table: 'certificate',
    object: { ...meta, Spec, Internal: { Revision: 0, Chain: 'C', Key: 'K' } },
  };
}

function settings(enabled: boolean): Change {
  const Labels = { 'ruche.ingress.enabled': String(enabled), 'ruche.ingress.node-label': 'edge=true' };
  return { kind: 'put', table: 'cluster', object: clusterObject({ Labels }), newVersion: true };
}

test('sends private keys only to the nodes that an administrator has selected', () => {
  const store = new Store();
  const labels = { edge: 'true' };
  const edge = nodeObject({ id: 'edge' });
  // A worker chooses its own engine labels.
  const impostor = { ...nodeObject({ id: 'impostor' }), Description: { Engine: { Labels: labels } } };
  const nodes = [{ ...edge, Spec: { ...edge.Spec, Labels: labels } }, impostor];
  write(store, [settings(true), certificate('a.test'), ...nodes.map((node) => put('node', node))]);
  const sent: Array<[string, ManagerMessage]> = [];
  const sessions = nodes.map(({ ID }) => ({
    nodeId: ID,
    send: (message: ManagerMessage) => void sent.push([ID, message]),
  }));
  const publisher = new CertificatePublisher({ view: store, sessions });
  store.onCommit((commit) => publisher.onCommit(commit));
  for (const session of sessions) publisher.sendAll(session);
  write(store, [certificate('b.test')]);
  write(store, [{ kind: 'remove', table: 'certificate', id: certificateId('a.test') }]);
  write(store, [settings(false)]);
  write(store, [certificate('c.test')]);
  const updates = [
    { put: [{ Host: 'a.test', Pem: 'C\nK' }] },
    { put: [], hosts: ['a.test'] },
    { put: [{ Host: 'b.test', Pem: 'C\nK' }] },
    { put: [], hosts: ['b.test'] },
    { put: [], hosts: [] },
  ];
  expect(sent).toEqual(updates.map((update) => [edge.ID, { kind: 'certificates', ...update }]));
});

test('sends only the password files of routes, only to ingress nodes, and withdraws them', () => {
  const store = new Store();
  const edge = nodeObject({ id: 'edge' });
  const nodes = [{ ...edge, Spec: { ...edge.Spec, Labels: { edge: 'true' } } }, nodeObject({ id: 'other' })];
  write(store, [settings(true), ...nodes.map((node) => put('node', node))]);
  const context = { now: 0, random: new SeededRandom(1) };
  for (const Name of ['first', 'second', 'unrelated'])
    write(store, payloadCreation(store, 'secret', { Name, Data: btoa(Name) }, context).transaction.changes);
  const protectWith = (name: string) => {
    const service = serviceObject({}, 1);
    const Labels = routeLabels({ host: 'a.test', port: 80, 'basic-auth': `secret:${name}` });
    write(store, [put('service', { ...service, Spec: { ...service.Spec, Labels } })]);
  };
  const sent: string[] = [];
  const sessions = nodes.map(({ ID }) => ({
    nodeId: ID,
    send: (message: ManagerMessage) => {
      if (message.kind !== 'certificates') return;
      for (const { Secret, Data } of message.passwordFiles ?? []) sent.push(`${ID} ${Secret}=${atob(Data)}`);
    },
  }));
  protectWith('first');
  const publisher = new CertificatePublisher({ view: store, sessions });
  store.onCommit((commit) => publisher.onCommit(commit));
  for (const session of sessions) publisher.sendAll(session);
  protectWith('second');
  protectWith('second');
  write(store, [{ kind: 'remove', table: 'secret', id: store.byName('secret', 'first')[0]?.ID ?? '' }]);
  write(store, [settings(false)]);
  expect(sent).toEqual(['first=first', 'second=second', 'first=', 'second='].map((file) => `${edge.ID} ${file}`));
});
