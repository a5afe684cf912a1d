import { expect, test } from 'vitest';
import { World } from '../../../test/support/control/world.ts';
import { conditionMetrics } from './cluster-metrics.ts';
import { formatMetrics } from './text-format.ts';

test('has a series for each condition of a ready node, until the condition ends', () => {
  const world = new World();
  const id = world.addNode().ID;
  const series = () => formatMetrics(conditionMetrics(world.view)).match(/^ruche_node_condition\{.*/gm);
  const Conditions = [
    { Type: 'disk-stalled', Message: 'the cause' },
    { Type: 'dns-failing', Message: 'the cause' },
  ] as const;
  expect(series()).toBeNull();

  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal: { Conditions } } }));
  expect(series()).toEqual(
    Conditions.map(({ Type }) => expect.stringMatching(`node_id="${id}",node=".+",condition="${Type}"} 1$`)),
  );

  world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, Internal: {} } }));
  expect(series()).toBeNull();
});
