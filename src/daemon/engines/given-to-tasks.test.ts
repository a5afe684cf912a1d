import { expect, test } from 'vitest';
import { Refusal } from '../../base/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import { type PortConfig, TASK_ID_LABEL, zeroTimestamp } from '../../model/index.ts';
import { type Containers, portsOfTasks } from './given-to-tasks.ts';

const port: PortConfig = { TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' };

/** As a list tells of one that the engine did not show. */
function listed(name: string, Running: boolean): ContainerInspect {
  const known = { Id: name, Created: zeroTimestamp, Config: { Labels: { [TASK_ID_LABEL]: name } }, State: { Running } };
  return known as unknown as ContainerInspect;
}

test('a running container that the engine was slow to show keeps its ports; a damaged or a starting one holds up no other', async () => {
  const asked: string[] = [];
  const engine: Containers = {
    listContainers: async () => [listed('slow', true), listed('damaged', true), listed('starting', false)],
    inspectContainer: async (id) => {
      asked.push(id);
      if (id === 'damaged') throw new Refusal('engine-said-failed', { message: 'layer not found' });
      return { ...listed(id, true), HostConfig: {} };
    },
  };
  const ports = await portsOfTasks(engine, ({ HostConfig }) => (HostConfig === undefined ? [] : [port]));
  expect([...ports]).toEqual([['slow', [port]]]);
  expect(asked).toEqual(['slow', 'damaged']);
});
