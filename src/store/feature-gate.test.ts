import { expect, onTestFinished, test } from 'vitest';
import { registerLabel } from '../../test/support/labels.ts';
import { cluster, clusterObject, nodeObject, put, serviceObject, write } from '../../test/support/store/fixtures.ts';
import { HOLD_LABEL, kinds, LEVEL_0_7, LEVEL_0_8, type ServiceSpec } from '../model/index.ts';
import { checkFeatureLevel, requireFeature, type Store, type Transaction } from './index.ts';

/** Creates a cluster with one node for each of `nodeLevels`, which are the newest levels that the nodes support. */
function clusterAt(FeatureLevel: number, nodeLevels: readonly number[], Labels = {}): Store {
  const store = cluster();
  const initial = clusterObject({ Labels });
  const nodes = nodeLevels.map((NewestLevel, at) => {
    const Ruche = { Version: `0.${NewestLevel + 1}.0`, OldestLevel: LEVEL_0_7, NewestLevel };
    return put('node', { ...nodeObject({}, at + 1), Description: { Hostname: `host${at + 1}`, Internal: { Ruche } } });
  });
  const object = { ...initial, Internal: { ...initial.Internal, FeatureLevel } };
  write(store, [{ kind: 'put', table: 'cluster', object }, ...nodes]);
  return store;
}

/** Changes the definition of the node kind for one test. */
function redefineNodes(definition: Partial<typeof kinds.node>): void {
  const { node } = kinds;
  Object.assign(kinds, { node: { ...node, ...definition } });
  onTestFinished(() => void Object.assign(kinds, { node }));
}

const putNode: Transaction = { preconditions: [], changes: [put('node', nodeObject())] };

test.each<[string, Transaction]>([
  ['a put', putNode],
  ['a removal', { preconditions: [], changes: [{ kind: 'remove', table: 'node', id: 'node1' }] }],
  ['a precondition', { preconditions: [{ kind: 'absent', table: 'node', id: 'node1' }], changes: [] }],
])('rejects %s of a kind that is newer than the level', (_what, transaction) => {
  expect(() => checkFeatureLevel(clusterAt(LEVEL_0_7, [6]), transaction)).not.toThrow();
  redefineNodes({ level: LEVEL_0_8 });
  expect(() => checkFeatureLevel(clusterAt(LEVEL_0_7, [6]), transaction)).toThrow(
    'the object type node is not available',
  );
  expect(() => checkFeatureLevel(clusterAt(LEVEL_0_8, [7]), transaction)).not.toThrow();
});

test('rejects an object that uses a newer feature, and names the nodes to upgrade', () => {
  redefineNodes({ features: () => [{ name: 'the field Color', level: LEVEL_0_8 }] });
  expect(() => checkFeatureLevel(clusterAt(LEVEL_0_7, [6, 7, 6]), putNode)).toThrow(
    'the field Color is not available until the whole cluster uses Ruche 0.8 or later: upgrade host1 (0.7.0), host3 (0.7.0)',
  );
});

test.each([
  [[6, 7], 'true', ': upgrade host1 (0.7.0), and then end the hold on the feature level with "ruche cluster release"'],
  [[7, 7], 'true', ': end the hold'],
  [[7, 7], 'false', ': the feature level is about to rise, so try again'],
])('says what to do for the node levels %j and the hold %s', (levels, hold, remedy) => {
  const store = clusterAt(LEVEL_0_7, levels, { [HOLD_LABEL]: hold });
  expect(() => requireFeature(store, { name: 'the feature', level: LEVEL_0_8 })).toThrow(remedy);
});

test('rejects newer labels, except for a container label that is not enabled', () => {
  for (const scope of ['service', 'container', 'cluster'] as const) registerLabel(`ruche.${scope}`, { scope });
  const store = clusterAt(LEVEL_0_7, [6]);
  const check = (change: Transaction['changes'][number]) => () =>
    checkFeatureLevel(store, { preconditions: [], changes: [change] });
  const checkService = (spec: ServiceSpec) => check(put('service', serviceObject({ spec })));
  const stored = { Labels: { 'ruche.container': 'true' } };
  const enabled = { ...stored, EnabledLabels: ['ruche.container'] };
  expect(checkService({ Labels: { 'ruche.lb': 'random' }, TaskTemplate: { ContainerSpec: stored } })).not.toThrow();
  expect(checkService({ TaskTemplate: { ContainerSpec: enabled } })).toThrow('the label ruche.container is not');
  expect(checkService({ Labels: { 'ruche.service': 'true' } })).toThrow('the label ruche.service is not');
  const object = clusterObject({ Labels: { 'ruche.cluster': 'true' } });
  expect(check({ kind: 'put', table: 'cluster', object })).toThrow('the label ruche.cluster is not');
});
