import { expect, test } from 'vitest';
import { planText } from '../cli/report.ts';
import { clusterPlan, defaultPlan, drawScenario, parsePlan, unmixed } from '../plan/index.ts';
import { runScenario } from '../run.ts';
import { type Seams, untouched } from '../world/seams.ts';
import { shrink } from './shrink.ts';

test('a failing run shrinks to one service and its networks, and its plan fails in the same way', async () => {
  const seams: Seams = {
    ...untouched,
    toAgent: (message) =>
      message.kind === 'assignments' ? { ...message, assignments: { ...message.assignments, templates: [] } } : message,
  };
  const scenario = drawScenario({ ...unmixed(defaultPlan), turmoilMs: 8_000 }, 1);
  const failed = await runScenario({ scenario, seams });
  expect([scenario.events.length > 10, failed.failure?.invariant]).toEqual([true, 'no-refusal-of-ours']);
  const shrunk = await shrink(scenario, failed, { seams });
  const kinds = shrunk.scenario.events.map(({ fault, request }) => (fault ?? request)?.kind);
  expect(kinds.filter((kind) => kind !== 'createNetwork')).toEqual(['create']);
  const again = await runScenario({ scenario: drawScenario(parsePlan(planText(shrunk.scenario)), 1), seams });
  expect([again.failure?.invariant, again.digest]).toEqual(['no-refusal-of-ours', shrunk.result.digest]);
});

test('the plan of a scenario adds nothing to it, also where nodes change their roles', () => {
  const scenario = drawScenario(unmixed(clusterPlan(3)), 1);
  expect(drawScenario(parsePlan(planText(scenario)), 1).events).toEqual(scenario.events);
});
