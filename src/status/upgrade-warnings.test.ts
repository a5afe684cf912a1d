import { expect, test } from 'vitest';
import { cluster, clusterObject, nodeObject, put, write } from '../../test/support/store/fixtures.ts';
import { featureLevels, HOLD_LABEL } from '../model/index.ts';
import { upgradeWarnings } from './upgrade-warnings.ts';

const { OldestLevel, NewestLevel } = featureLevels;

const OLD = { Version: '0.5.0', OldestLevel, NewestLevel: OldestLevel };
const NEW = { Version: '0.6.0', OldestLevel, NewestLevel };

type NodeInput = NonNullable<Parameters<typeof nodeObject>[0]>;

const running = (Ruche: typeof OLD | typeof NEW, input: NodeInput = {}): NodeInput => ({
  ...input,
  description: { Internal: { Ruche } },
});

function warningsAt(FeatureLevel: number, inputs: readonly NodeInput[], Labels = {}): string[] {
  const store = cluster();
  const initial = clusterObject({ Labels });
  const nodes = inputs.map((input, index) => put('node', nodeObject(input, index + 1)));
  write(store, [put('cluster', { ...initial, Internal: { ...initial.Internal, FeatureLevel } }), ...nodes]);
  return upgradeWarnings(store).map(String);
}

test('reports nothing if all members run one version', () => {
  const departed = running(OLD, { state: 'down', internal: { HasLeft: true } });
  expect(warningsAt(NewestLevel, [running(NEW), running(NEW), departed])).toEqual([]);
});

test('names the nodes of each version, including a manager that is down', () => {
  const nodes = [running(NEW), running(OLD, { role: 'manager', state: 'down' }), running(NEW)];
  expect(warningsAt(OldestLevel, nodes)).toEqual([
    'nodes run different versions of Ruche: 0.5.0 (node2), 0.6.0 (node1, node3). To finish the upgrade, run "ruche cluster upgrade"',
  ]);
});

test('names a worker that was down while the level rose', () => {
  expect(warningsAt(NewestLevel, [running(NEW), running(OLD, { state: 'down' })])).toEqual([
    expect.stringMatching(/cannot reconnect.*: upgrade node2 \(0\.5\.0\)$/),
  ]);
});

test('recommends the upgrade before the end of a hold', () => {
  expect(warningsAt(OldestLevel, [running(NEW), running(OLD)], { [HOLD_LABEL]: 'true' })).toEqual([
    expect.stringContaining('run "ruche cluster upgrade"'),
    expect.stringContaining('when it is complete, run "ruche cluster release"'),
  ]);
});
