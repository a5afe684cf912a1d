import { expect, test } from 'vitest';
import { checkFaults } from '../faults/draw.ts';
import { defaultPlan, drawScenario, parsePlan, unmixed } from './index.ts';

test('a plan survives being written and read', () => {
  expect(parsePlan(JSON.stringify(defaultPlan))).toEqual(defaultPlan);
});

test.each([
  ['{', /^the plan is not JSON/],
  ['{}', /^the plan is wrong at its top/],
  [JSON.stringify({ ...defaultPlan, version: 2 }), /^the plan is wrong at \/version/],
  [JSON.stringify({ ...defaultPlan, turmoilMs: -1 }), /^the plan is wrong at \/turmoilMs/],
  [
    JSON.stringify({ ...defaultPlan, events: [{ atMs: 0, fault: { kind: 'crash' } }] }),
    /^the plan is wrong at \/events/,
  ],
])('a wrong plan is refused with its place: %s', (text, message) => {
  expect(() => parsePlan(text)).toThrow(message);
});

test('faults that lack what their kind needs are refused by name', () => {
  const plan = { ...unmixed(defaultPlan), faults: [{ kind: 'crash', everyMs: 1_000, on: 'any' as const }] };
  expect(() => drawScenario(plan, 1)).toThrow(/faults of kind crash/);
});

test('a kind of fault that does not exist is found before anything is played', () => {
  const plan = { ...defaultPlan, faults: [{ kind: 'crsh', everyMs: 9_000_000, on: 'any' as const }] };
  expect(() => checkFaults(plan)).toThrow(/^no fault is called crsh; there are crash, /);
  expect(() => checkFaults(defaultPlan)).not.toThrow();
});

test('a seed draws the same scenario each time, another seed another', () => {
  expect(drawScenario(defaultPlan, 7)).toEqual(drawScenario(defaultPlan, 7));
  expect(drawScenario(defaultPlan, 8).events).not.toEqual(drawScenario(defaultPlan, 7).events);
});

test('a family that is left out changes nothing in the others', () => {
  const without = { ...defaultPlan, workload: { ...defaultPlan.workload, services: 0 } };
  const faults = drawScenario(defaultPlan, 3).events.filter(({ fault }) => fault !== undefined);
  expect(drawScenario(without, 3).events).toEqual(faults);
});

test('seeds play the mixes in turn, each with so many families of faults at its rates', () => {
  const mixes = [
    { faultRate: 1, requestRate: 1 },
    { families: 2, faultRate: 4, requestRate: 0.5 },
  ];
  const plan = { ...defaultPlan, mixes };
  expect(drawScenario(plan, 2)).toEqual(drawScenario(unmixed(plan), 2));
  const { faults, workload } = drawScenario(plan, 3).plan;
  expect(workload.everyMs).toBe(2 * plan.workload.everyMs);
  expect(faults).toHaveLength(2);
  for (const family of faults) expect(plan.faults).toContainEqual({ ...family, everyMs: 4 * family.everyMs });
});

test('every family is among the few of some seed', () => {
  const plan = { ...defaultPlan, turmoilMs: 0, mixes: [{ families: 3, faultRate: 1, requestRate: 1 }] };
  const drawn = Array.from({ length: 100 }, (_, seed) => drawScenario(plan, seed).plan.faults).flat();
  expect(new Set(drawn.map((family) => JSON.stringify(family))).size).toBe(plan.faults.length);
});
