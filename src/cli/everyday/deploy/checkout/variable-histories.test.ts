// @slow
// Runs random histories of `ruche env` and `ruche deploy` against the real API of a manager in this process.
// test/e2e/conformance/compose.test.ts compares the expectations of the same histories with Docker Compose.

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type AccessApi, startAccessApi } from '../../../../../test/support/access.ts';
import {
  type Deployment,
  HISTORY_COMPOSE_FILE,
  HISTORY_COUNT,
  NAMES,
  type Step,
  variableHistory,
} from '../../../../../test/support/compose/variable-history.ts';
import { runCommand } from '../../../../../test/support/run-command.ts';
import { randomCases } from '../../../../../test/support/tier.ts';
import { isInProgress, previewStackName } from '../../../../model/index.ts';

const STACKS = '/ruche/v1/stacks';
const SEEDS =
  process.env.SEED?.split(',').map(Number) ?? Array.from({ length: randomCases(HISTORY_COUNT) }, (_, at) => at + 1);

let api: AccessApi;
let directory: string;
beforeEach(async () => {
  api = await startAccessApi();
  directory = mkdtempSync(join(tmpdir(), 'ruche-variables-'));
  writeFileSync(join(directory, 'compose.yaml'), HISTORY_COMPOSE_FILE);
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await api.stop();
  rmSync(directory, { recursive: true });
});

const ruche = (...words: string[]) => runCommand(...words, '--socket', api.socket, '-p', 'site');

async function finish(stack: string): Promise<void> {
  const state = async () => (await api.root('GET', `${STACKS}/${stack}/deployment`)).Revision.State;
  while (isInProgress(await state())) {
    api.clock.advance(5_000);
    await nextTurn();
  }
  expect(await state()).toBe('succeeded');
}

async function environmentOf(service: string): Promise<Record<string, string>> {
  const { Env = [] } = (await api.root('GET', `/services/${service}`)).Spec.TaskTemplate.ContainerSpec;
  return Object.fromEntries(Env.map((assignment: string) => assignment.split('=')));
}

async function deploy({ dotenv, shell, preview, environments, sources }: Deployment, history: string): Promise<void> {
  if (dotenv === undefined) rmSync(join(directory, '.env'), { force: true });
  else writeFileSync(join(directory, '.env'), dotenv);
  const project = ['-f', join(directory, 'compose.yaml')];
  const listed: Array<{ Name: string; Source: string; Overrides: string[] }> = JSON.parse(
    (await ruche('env', 'ls', '--json', ...project)).stdout,
  );
  const listedSources = listed.map(({ Name, Source, Overrides }) => [Name, [Source, ...Overrides]]);
  expect(Object.fromEntries(listedSources), history).toEqual(sources);

  if (preview !== undefined) await api.root('POST', `${STACKS}/site/previews`, { Enabled: true });
  // A preview sees only the variables of the shell that are passed to it.
  const passed = Object.keys(shell).flatMap((name) => ['--pass-env', name]);
  const target = preview === undefined ? [] : ['--preview', preview, ...passed];
  // A history drops variables on purpose.
  const accepted = NAMES.flatMap((name) => ['--accept', `variable:${name}`]);
  await ruche('deploy', ...project, ...target, ...accepted, '--pull', 'never', '--detach', '--yes');
  const stack = preview === undefined ? 'site' : previewStackName('site', preview);
  await finish(stack);
  const [substituted, whole] = [await environmentOf(`${stack}_substituted`), await environmentOf(`${stack}_whole`)];
  expect({ substituted, whole }, history).toEqual(environments);
}

/** @param history Describes the steps so far, for the message of a failure. */
async function perform(step: Step, history: string): Promise<void> {
  for (const name of NAMES) vi.stubEnv(name, 'shell' in step ? step.shell[name] : undefined);
  if (step.kind === 'deploy') await deploy(step, history);
  if (step.kind === 'set') await ruche('env', 'set', `${step.name}=${step.value}`);
  if (step.kind === 'rm') await ruche('env', 'rm', step.name);
  if (step.kind === 'import') {
    writeFileSync(join(directory, 'imported.env'), step.file);
    await ruche('env', 'import', join(directory, 'imported.env'));
  }
}

test.each(SEEDS)(
  'services get the values, and "env ls" names the sources, that the guide promises (seed %i)',
  {
    timeout: 120_000,
  },
  async (seed) => {
    let history = '';
    for (const step of variableHistory(seed)) {
      history += `${JSON.stringify(step)}\n`;
      await perform(step, history);
    }
  },
);

test('a rollback and "env rm" undo a bad "env set", also for a clone without the .env', async () => {
  const deployProject = async () => {
    await ruche('deploy', '-f', join(directory, 'compose.yaml'), '--pull', 'never', '--detach', '--yes');
    await finish('site');
    return (await environmentOf('site_substituted')).VAR_A;
  };
  writeFileSync(join(directory, '.env'), 'VAR_A=good\n');
  await deployProject();
  await ruche('env', 'set', 'VAR_A=bad');
  expect(await deployProject()).toBe('bad');
  await api.root('POST', `${STACKS}/site/rollback`, {});
  await finish('site');

  expect((await ruche('env', 'rm', 'VAR_A')).stderr).toContain('VAR_A now comes from the deployed .env');
  rmSync(join(directory, '.env'));
  expect(await deployProject()).toBe('good');
  await ruche('env', 'rm', 'VAR_A');
  expect(await deployProject()).toBe('unset');
});
