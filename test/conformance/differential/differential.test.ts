import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { classes } from './classes.ts';
import { compare, report } from './compare.ts';
import { findDockerRace } from './docker-races.ts';
import { generate } from './generate.ts';
import { Normalizer } from './normalize.ts';
import type { Outcome, Sequence, Step } from './steps.ts';

const create = (name: string): Step => ({
  kind: 'api',
  method: 'POST',
  path: '/services/create',
  body: { Name: name },
});
const inspect: Step = { kind: 'api', method: 'GET', path: '/services/d7-service1x' };
const sequence: Sequence = { seed: 7, prefix: 'd7-', steps: [create('d7-service1x'), create('d7-service2x'), inspect] };
const created: Outcome = { status: 201, body: {} };
const onDocker = [created, created, { status: 200, body: { Spec: { Replicas: 1 } } }];

test('the documentation lists exactly the accepted classes, with their engines', () => {
  const [, section = ''] = readFileSync('docs/reference/swarm-differences.md', 'utf8').split('## API responses');
  const documented = [...section.matchAll(/^\| `([a-z-]+)` \| (both|docker|embedded) \| .+ \| .+ \|$/gm)];
  expect(documented.map(([, name, engine]) => `${name} ${engine}`).sort()).toEqual(
    classes.map(({ name, engine = 'both' }) => `${name} ${engine}`).sort(),
  );
});

test('a seed always generates the same calls', () => {
  for (let seed = 1; seed <= 12; seed++) expect(generate(seed)).toEqual(generate(seed));
});

test('reports a differing field with only the calls that it depends on', () => {
  const onRuche = onDocker.with(2, { status: 200, body: { Spec: { Replicas: 2 } } });
  expect(report(sequence, onDocker, compare(sequence, 'docker', onDocker, onDocker))).toBeUndefined();
  expect(report(sequence, onDocker, compare(sequence, 'docker', onDocker, onRuche))?.split('\n')).toEqual([
    'Seed 7 differs at step 3. Run it alone with SEED=7.',
    '  POST /services/create {"Name":"d7-service1x"}',
    '> GET /services/d7-service1x',
    '    .Spec.Replicas',
    '      Docker: 1',
    '      Ruche:  2',
  ]);
});

test('reports the rejection of a valid spec, and stops comparing because the states differ', () => {
  const verdict = compare(sequence, 'docker', onDocker, onDocker.with(0, { status: 400, body: { message: 'no' } }));
  expect([verdict.compared, [...verdict.unlisted.keys()]]).toEqual([1, [0]]);
});

test('keeps the IDs of different objects distinct', () => {
  const normalizer = new Normalizer('d7-');
  const body = { first: 'a'.repeat(25), second: 'b'.repeat(25) };
  normalizer.addName(body.first, 'web');
  normalizer.addName(body.second, 'db');
  expect(normalizer.normalize(inspect, { status: 200, body }).body).toEqual({
    first: '<id of web>',
    second: '<id of db>',
  });
});

test('recognizes a rollback that Docker reports as an update, but not an update that follows a rollback', () => {
  const update: Step = { kind: 'api', method: 'POST', path: '/services/d7-service1x/update' };
  const rollback: Step = { ...update, query: { rollback: 'previous' } };
  const raceAfter = (changes: readonly Step[], State: string) =>
    findDockerRace({ ...sequence, steps: [...changes, inspect] }, [
      ...changes.map(() => ({ status: 200, body: {} })),
      { status: 200, body: { Spec: { Name: 'd7-service1x' }, UpdateStatus: { State } } },
    ]);
  expect(raceAfter([rollback], 'completed')).toMatch(/rollback/);
  expect(raceAfter([rollback], 'rollback_completed')).toBeUndefined();
  expect(raceAfter([rollback, update], 'completed')).toBeUndefined();
});

test('recognizes the timeout of a network attachment, but no other failure to attach', () => {
  const raceWith = (message: string) => findDockerRace(sequence, onDocker.with(0, { status: 500, body: { message } }));
  expect(raceWith('attaching to network failed, check manager logs: context deadline exceeded')).toMatch(/timed out/);
  expect(raceWith('Could not attach to network web: not manually attachable')).toBeUndefined();
});
