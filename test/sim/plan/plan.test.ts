import { expect, test } from 'vitest';
import { checkFaults } from '../faults/draw.ts';
import { defaultPlan, generateScenario, parsePlan, withoutMixes } from './index.ts';

test('round-trips a plan through JSON', () => {
  expect(parsePlan(JSON.stringify(defaultPlan))).toEqual(defaultPlan);
});

test.each([
  ['{', /^plan is not valid JSON/],
  ['{}', /^invalid plan at the top level/],
  [JSON.stringify({ ...defaultPlan, version: 2 }), /^invalid plan at \/version/],
  [JSON.stringify({ ...defaultPlan, faultPhaseMs: -1 }), /^invalid plan at \/faultPhaseMs/],
  [JSON.stringify({ ...defaultPlan, events: [{ atMs: 0, fault: { kind: 'crash' } }] }), /^invalid plan at \/events/],
])('rejects an invalid plan and reports the location: %s', (text, message) => {
  expect(() => parsePlan(text)).toThrow(message);
});

test('rejects a fault family with missing fields and names its kind', () => {
  const plan = { ...withoutMixes(defaultPlan), faults: [{ kind: 'crash', everyMs: 1_000, on: 'any' as const }] };
  expect(() => generateScenario(plan, 1)).toThrow(/invalid parameters for fault kind crash/);
});

test('rejects an unknown fault kind before any run starts', () => {
  const plan = { ...defaultPlan, faults: [{ kind: 'crsh', everyMs: 9_000_000, on: 'any' as const }] };
  expect(() => checkFaults(plan)).toThrow(/^unknown fault kind crsh; available kinds: crash, /);
  expect(() => checkFaults(defaultPlan)).not.toThrow();
});

test('generates the same scenario for the same seed and a different one for another seed', () => {
  expect(generateScenario(defaultPlan, 7)).toEqual(generateScenario(defaultPlan, 7));
  expect(generateScenario(defaultPlan, 8).events).not.toEqual(generateScenario(defaultPlan, 7).events);
});

test('generates the same faults when the workload is removed', () => {
  const without = { ...defaultPlan, workload: { ...defaultPlan.workload, services: 0 } };
  const faults = generateScenario(defaultPlan, 3).events.filter(({ fault }) => fault !== undefined);
  expect(generateScenario(without, 3).events).toEqual(faults);
});

test('cycles through the mixes by seed and applies their family count and rates', () => {
  const mixes = [
    { faultRate: 1, requestRate: 1 },
    { families: 2, faultRate: 4, requestRate: 0.5 },
  ];
  const plan = { ...defaultPlan, mixes };
  expect(generateScenario(plan, 2)).toEqual(generateScenario(withoutMixes(plan), 2));
  const { faults, workload } = generateScenario(plan, 3).plan;
  expect(workload.everyMs).toBe(2 * plan.workload.everyMs);
  expect(faults).toHaveLength(2);
  for (const family of faults) expect(plan.faults).toContainEqual({ ...family, everyMs: 4 * family.everyMs });
});

test('selects every fault family for at least one seed', () => {
  const plan = { ...defaultPlan, faultPhaseMs: 0, mixes: [{ families: 3, faultRate: 1, requestRate: 1 }] };
  const drawn = Array.from({ length: 100 }, (_, seed) => generateScenario(plan, seed).plan.faults).flat();
  expect(new Set(drawn.map((family) => JSON.stringify(family))).size).toBe(plan.faults.length);
});
