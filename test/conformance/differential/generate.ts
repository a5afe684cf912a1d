import {
  attachedContainerActions,
  bridgedContainerActions,
  createAttached,
  createBridge,
  createBridged,
  createIsolated,
  isolatedContainerActions,
} from './container-actions.ts';
import { createNetwork, networkActions } from './network-actions.ts';
import { type Actions, Scenario } from './scenario.ts';
import { createSecretOrConfig, secretActions } from './secret-actions.ts';
import { createService, serviceActions } from './service-actions.ts';
import type { Sequence } from './steps.ts';
import { createApp, taskActions } from './task-actions.ts';

const objectActions: Actions = [...serviceActions, ...networkActions, ...secretActions];

function repeat(s: Scenario, count: number, actions: Actions): void {
  for (let index = 0; index < count; index++) s.perform(actions);
}

function objectsOnly(s: Scenario): void {
  createNetwork(s);
  createSecretOrConfig(s, 'secret');
  createSecretOrConfig(s, 'config');
  createService(s);
  repeat(s, 25, objectActions);
}

function runningTasks(s: Scenario): void {
  createNetwork(s);
  createSecretOrConfig(s, 'config');
  createApp(s);
  if (s.chance(30)) createIsolated(s);
  repeat(s, 16, taskActions);
}

function isolatedContainers(s: Scenario): void {
  createIsolated(s);
  createIsolated(s);
  repeat(s, 18, isolatedContainerActions);
}

function attachedContainers(s: Scenario): void {
  createNetwork(s, { Attachable: true });
  createNetwork(s, { Attachable: s.chance(75) });
  createAttached(s);
  repeat(s, 14, attachedContainerActions);
}

function bridgedContainers(s: Scenario): void {
  createBridge(s);
  createBridge(s);
  createBridged(s);
  repeat(s, 14, bridgedContainerActions);
}

/** Containers use most of the test's time, so many seeds start none. */
const profiles = [objectsOnly, bridgedContainers].flatMap((fifth) => [
  objectsOnly,
  runningTasks,
  objectsOnly,
  isolatedContainers,
  fifth,
  attachedContainers,
]);

/** Returns the calls of a seed. They depend only on the seed, and they end with a list of every kind of object. */
export function generate(seed: number): Sequence {
  const s = new Scenario(seed);
  profiles[seed % profiles.length]?.(s);
  s.get('/services', { status: 'true' });
  for (const path of ['/tasks', '/networks', '/secrets', '/configs']) s.get(path);
  s.get('/containers/json', { all: '1' });
  return { seed, prefix: s.prefix, steps: s.steps };
}
