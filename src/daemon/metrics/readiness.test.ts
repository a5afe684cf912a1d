import { expect, test } from 'vitest';
import type { SwarmMembership } from '../../api/index.ts';
import type { NodeId } from '../../model/index.ts';
import { healthProblem, type ReadinessInput, readinessProblem } from './readiness.ts';

const node = 'node1' as NodeId;
const pending: SwarmMembership = { kind: 'pending' };
const withLeader = { leader: () => node };
const manager: ReadinessInput = { role: 'manager', sessionProblem: undefined, isCurrent: true, manager: withLeader };
const worker: ReadinessInput = { role: 'worker', sessionProblem: undefined, isCurrent: false, manager: undefined };

test('a connected worker and an up-to-date manager are ready', () => {
  expect(readinessProblem(pending, manager)).toBeUndefined();
  expect(readinessProblem(pending, worker)).toBeUndefined();
});

test.each<[string, SwarmMembership, ReadinessInput | undefined]>([
  ['not part of a swarm', { kind: 'inactive' }, undefined],
  ['docker swarm unlock', { kind: 'locked' }, undefined],
  ['disk failure', { kind: 'error', error: 'disk failure' }, undefined],
  ['joining or leaving', pending, undefined],
  ['has not started', pending, { ...manager, manager: undefined }],
  ['has no leader', pending, { ...manager, isCurrent: false, manager: { leader: () => undefined } }],
  ['has not caught up', pending, { ...manager, isCurrent: false }],
  ['has no session with a manager', pending, { ...manager, sessionProblem: 'connection refused' }],
  ['receives no updates: install Ruche 0.2.0', pending, { ...worker, sessionProblem: 'install Ruche 0.2.0' }],
])('reports why a node is not ready: %s', (reason, membership, member) => {
  expect(readinessProblem(membership, member)).toContain(reason);
});

test('a slow disk is healthy, but a hung disk is not', () => {
  expect(healthProblem(9_000)).toBeUndefined();
  expect(healthProblem(12_400)).toContain('for 12 s');
});
