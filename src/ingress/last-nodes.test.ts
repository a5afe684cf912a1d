import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { IngressRecords, NODE_ID } from '../../test/support/ingress/records.ts';
import type { NodeId } from '../model/index.ts';
import { LastNodes } from './last-nodes.ts';

/** Runs a routed service on the nodes with these numbers. Node N has the address 10.0.0.N. */
function setUp(numbers: readonly number[]) {
  const records = new IngressRecords();
  records.putService('web', { host: 'a.test', port: 80 });
  records.putNode(NODE_ID, '10.0.0.1');
  for (const number of numbers) {
    records.putNode(`node${number}`, `10.0.0.${number}`);
    records.putTask(`t${number}`, 'web', `10.0.1.${number}`, true, undefined, `node${number}`);
  }
  const clock = new ManualClock();
  const dead = new Set<string>();
  const nodes = new LastNodes({ clock, probe: async (address) => !dead.has(address), onChange: () => undefined });
  const silentAfter = async (ms: number, unreachable: readonly string[] = []) => {
    const update = () => nodes.update(records.map, NODE_ID, new Set(unreachable as NodeId[]));
    update();
    for (let passed = 0; passed < ms; passed += 500) {
      await clock.advance(500);
      await setImmediate();
    }
    return [...update()];
  };
  return { dead, silentAfter };
}

test("a route's only node is silent after 2.5 seconds, until its first response", async () => {
  const { dead, silentAfter } = setUp([2]);
  expect(await silentAfter(5_000)).toEqual([]);
  dead.add('10.0.0.2');
  expect([await silentAfter(2_000), await silentAfter(500)]).toEqual([[], ['node2']]);
  dead.clear();
  expect(await silentAfter(500)).toEqual([]);
});

test('several nodes of a route are probed only once all are unreachable', async () => {
  const { dead, silentAfter } = setUp([2, 3]);
  dead.add('10.0.0.2').add('10.0.0.3');
  expect(await silentAfter(5_000)).toEqual([]);
  expect(await silentAfter(5_000, ['node2', 'node3'])).toEqual(['node2', 'node3']);
});

test('no node is silent while probes are blocked locally', async () => {
  const { dead, silentAfter } = setUp([2]);
  dead.add('10.0.0.1').add('10.0.0.2');
  expect(await silentAfter(5_000)).toEqual([]);
});
