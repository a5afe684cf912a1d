import { expect, test } from 'vitest';
import { checkFaults } from '../faults/draw.ts';
import { defaultPlan, drawScenario, parsePlan } from './index.ts';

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
  const plan = { ...defaultPlan, faults: [{ kind: 'crash', everyMs: 1_000, on: 'any' as const }] };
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
