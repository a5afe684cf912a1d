import { expect, test } from 'vitest';
import { portsPublishedByNode } from '../../agent/index.ts';
import type { ContainerInspect } from '../../engine/index.ts';
import { type PortConfig, TASK_ID_LABEL } from '../../model/index.ts';
import { portsOfTasks } from './task-containers.ts';

const port: PortConfig = { Protocol: 'tcp', TargetPort: 80, PublishedPort: 40_123, PublishMode: 'host' };
const PortBindings = { '80/tcp': [{ HostPort: '40123' }] };

/** Builds a list entry for a container that the engine could not inspect. */
function listed(name: string, Running: boolean, label = `ruche.ports.${name}`): ContainerInspect {
  const Labels = { [TASK_ID_LABEL]: name, [label]: JSON.stringify(PortBindings) };
  return { Id: name, Config: { Labels }, State: { Running } } as unknown as ContainerInspect;
}

test('a running container that cannot be inspected keeps its ports, and gets none from an image label', () => {
  const containers = [listed('damaged', true), listed('sly', true, 'ruche.ports.other')];
  expect([...portsOfTasks(containers, portsPublishedByNode).hostPorts]).toEqual([['damaged', [port]]]);
});

test('recovers the ports of a container that is not running yet, whether or not it can be inspected', () => {
  const createdContainer = { ...listed('created', false, 'other'), HostConfig: { PortBindings } };
  const { hostPorts, recoveredPorts } = portsOfTasks(
    [createdContainer, listed('taskStartup', false)],
    portsPublishedByNode,
  );
  expect(hostPorts.size).toBe(0);
  expect(Object.fromEntries(recoveredPorts)).toEqual({ created: [port], taskStartup: [port] });
});
