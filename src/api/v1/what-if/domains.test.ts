import { expect, test } from 'vitest';
import { routeLabels } from '../../../../test/support/ingress/records.ts';
import { clusterObject, nodeObject, put, serviceObject, write } from '../../../../test/support/store/fixtures.ts';
import type { Prediction } from '../../../control/index.ts';
import type { NodeId } from '../../../model/index.ts';
import { Store } from '../../../store/index.ts';
import { DomainAnalysis } from './domains.ts';

const Name = 'apps.example.com';
const lost = ['node1' as NodeId];

/** Predicts the loss of node1 for a name in the zone and for one outside it. The zone is delegated to these nodes. */
function predict(servers: string, delegated: readonly number[] | undefined) {
  const Labels = {
    'ruche.ingress.enabled': 'true',
    'ruche.ingress.dns-zone': Name,
    'ruche.ingress.dns-servers': servers,
  };
  const Delegation = delegated?.map((number) => `203.0.113.${number}`);
  const Zone = { Name, IsServing: true, Unhealthy: [], Silent: [], ...(Delegation && { Delegation }) };
  const nodes = [1, 2].map((number) => {
    const labels = { 'ruche.public-address': `203.0.113.${number}` };
    return put(
      'node',
      nodeObject({ labels, description: { Internal: { Proxy: { Ports: [80, 443], Zone } } } }, number),
    );
  });
  const plain = serviceObject();
  const service = {
    ...plain,
    Spec: { ...plain.Spec, Labels: routeLabels({ host: `${Name},www.example.com`, port: 80 }) },
  };
  const store = new Store();
  write(store, [put('cluster', clusterObject({ Labels })), ...nodes, put('service', service)]);
  const analysis = new DomainAnalysis(store, store);
  const services = [{ service, after: 1 }] as unknown as Prediction['services'];
  return [analysis.predict(lost, { services }).map(({ Outcome }) => Outcome), analysis.risks(lost).length];
}

test.for([
  ['node1,node2', [1, 2], ['reachable', 'reachable'], 0],
  ['node1,node2', undefined, ['depends', 'depends'], 0],
  ['node1,node2', [], ['unreachable', 'depends'], 0],
  ['node1,node2', [1], ['unreachable', 'depends'], 1],
  ['node1', [1], ['unreachable', 'depends'], 1],
] as const)(
  'with the name servers %s and a delegation to %j, the loss of node1 gives %j',
  ([servers, delegated, outcomes, risks]) => {
    expect(predict(servers, delegated)).toEqual([outcomes, risks]);
  },
);
