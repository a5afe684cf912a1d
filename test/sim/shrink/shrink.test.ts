// @slow

import { expect, test } from 'vitest';
import { formatPlan } from '../cli/report.ts';
import { clusterPlan, defaultPlan, generateScenario, parsePlan, withoutMixes } from '../plan/index.ts';
import { runScenario } from '../run.ts';
import { defaultSeams, type Seams } from '../world/seams.ts';
import { shrink } from './shrink.ts';

test('shrinks a failing run to one service and its networks, and the saved plan reproduces the failure', async () => {
  const seams: Seams = {
    ...defaultSeams,
    toAgent: (message) =>
      message.kind === 'assignments' ? { ...message, assignments: { ...message.assignments, templates: [] } } : message,
  };
  const scenario = generateScenario({ ...withoutMixes(defaultPlan), faultPhaseMs: 8_000 }, 1);
  const failed = await runScenario({ scenario, seams });
  expect([scenario.events.length > 10, failed.failure?.invariant]).toEqual([true, 'no-internal-rejection']);
  const shrunk = await shrink(scenario, failed, { seams });
  const kinds = shrunk.scenario.events.map(({ fault, request }) => (fault ?? request)?.kind);
  expect(kinds.filter((kind) => kind !== 'createNetwork')).toEqual(['create']);
  const replayed = await runScenario({ scenario: generateScenario(parsePlan(formatPlan(shrunk.scenario)), 1), seams });
  expect([replayed.failure?.invariant, replayed.digest]).toEqual(['no-internal-rejection', shrunk.result.digest]);
});

test('a plan saved from a scenario generates no extra events, including membership changes', () => {
  const scenario = generateScenario(withoutMixes(clusterPlan(3)), 1);
  expect(generateScenario(parsePlan(formatPlan(scenario)), 1).events).toEqual(scenario.events);
});
