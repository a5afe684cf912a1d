import { expect, test } from 'vitest';
import { routeLabels } from '../../../../../test/support/ingress/records.ts';
import { clusterObject, put, serviceObject, write } from '../../../../../test/support/store/fixtures.ts';
import { removal, storeCertificate, storeFailure } from '../../../../control/network/ingress/certificate-writes.ts';
import { certificateId, STACK_LABEL } from '../../../../model/index.ts';
import { Store } from '../../../../store/index.ts';
import { ChangeHistory } from './history.ts';

test('publishes each failure, certificate and removal of a host name for its stack, and never a key', () => {
  const store = new Store();
  const service = serviceObject();
  const Labels = { ...routeLabels({ host: 'shop.test', port: 80 }), [STACK_LABEL]: 'shop' };
  write(store, [
    { kind: 'put', table: 'cluster', object: clusterObject() },
    put('service', { ...service, Spec: { ...service.Spec, Labels } }),
  ]);
  const history = new ChangeHistory();
  const start = history.head(store);
  store.onCommit((commit) => history.record(commit, store));
  const spec = { Host: 'shop.test', Source: 'acme', Origin: 'ca', ExpiresAt: 86_400_000, RenewAt: 1 } as const;
  write(store, storeFailure(store, spec, new Error('no such host'), 0).changes);
  for (const certificate of ['first', 'first', 'second'])
    write(store, storeCertificate(store, spec, { certificate, privateKey: 'key' }, 0).changes);
  write(store, removal(store, 'certificate', certificateId('shop.test')).changes);
  const common = { name: 'shop.test', [STACK_LABEL]: 'shop' };
  const issued = { ...common, source: 'acme', expires: '1970-01-02T00:00:00Z' };
  expect(
    history.eventsAfter(start, 10).events.map(({ Type, Action, Actor }) => [Type, Action, Actor.Attributes]),
  ).toEqual([
    ['certificate', 'fail', { ...common, error: 'no such host', failures: '1', retry: '1970-01-01T00:01:00Z' }],
    ['certificate', 'issue', issued],
    ['certificate', 'renew', issued],
    ['certificate', 'remove', { ...common, source: 'acme' }],
  ]);
});
