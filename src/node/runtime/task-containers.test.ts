import { expect, test } from 'vitest';
import { portsBesideEngine } from '../../agent/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import { type PortConfig, TASK_ID_LABEL } from '../../model/index.ts';
import { portsOfTasks } from './task-containers.ts';

const port: PortConfig = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123, PublishMode: 'host' };
const PortBindings = { '80/tcp': [{ HostPort: '40123' }] };

/** As a list tells of one that the engine did not show. */
function listed(name: string, Running: boolean, label = `ruche.ports.${name}`): ContainerInspect {
  const Labels = { [TASK_ID_LABEL]: name, [label]: JSON.stringify(PortBindings) };
  return { Id: name, Config: { Labels }, State: { Running } } as unknown as ContainerInspect;
}

test('a running container that the engine does not show keeps its ports, and gets none by a label of its image', () => {
  const containers = [listed('damaged', true), listed('sly', true, 'ruche.ports.other')];
  expect([...portsOfTasks(containers, portsBesideEngine).hostPorts]).toEqual([['damaged', [port]]]);
});

test('the ports of one that does not run yet are promised to it, shown or not', () => {
  const made = { ...listed('made', false, 'other'), HostConfig: { PortBindings } };
  const { hostPorts, promisedPorts } = portsOfTasks([made, listed('starting', false)], portsBesideEngine);
  expect(hostPorts.size).toBe(0);
  expect(Object.fromEntries(promisedPorts)).toEqual({ made: [port], starting: [port] });
});
