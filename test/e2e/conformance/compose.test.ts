// Compares the Compose loader with Docker Compose, and the translation with the requests of `docker stack deploy`.
import { once } from 'node:events';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { loadProject, translateProject } from '../../../src/compose/index.ts';
import {
  canonicalNetworkSpec,
  canonicalServiceSpec,
  decodeJson,
  networkCreateSchema,
  type ServiceSpec,
  serviceSpecSchema,
} from '../../../src/model/index.ts';
import { succeed } from '../../support/command.ts';
import { HISTORY_COMPOSE_FILE, HISTORY_COUNT, variableHistory } from '../../support/compose/variable-history.ts';
import { CASE_HOME, parseComposeConfig, requestOf } from '../../support/compose-model.ts';
import {
  type ComposeCase,
  projectCases,
  serviceCase,
  serviceKeySamples,
  version3Case,
} from '../../support/compose-projects.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';

async function writeProject({ files }: ComposeCase): Promise<string> {
  const root = await mkdtemp(join(tmpdir(), 'ruche-compose-'));
  onTestFinished(() => rm(root, { recursive: true }));
  const directory = join(root, 'shop');
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), content);
  }
  return directory;
}

/** Runs a program with only the project's variables. */
function runIn(directory: string, { variables }: ComposeCase, command: readonly string[]): Promise<string> {
  const assignments = Object.entries({ HOME: CASE_HOME, PATH: process.env.PATH, ...variables });
  return succeed('env', ['-i', '-C', directory, ...assignments.map((pair) => pair.join('=')), ...command]);
}

describe('the model equals the output of docker compose config', requiresMicromamba, () => {
  const keyCases = Object.entries(serviceKeySamples).flatMap(([key, samples]) =>
    samples.map((sample, index) => [`${key} (${index + 1})`, serviceCase(`${key}: ${sample}`)] as const),
  );
  let installation: Promise<string> | undefined;

  test.each([...Object.entries(projectCases), ...keyCases])('for %s', async (_title, project) => {
    installation ??= installFromConda('docker-compose=5');
    const directory = await writeProject(project);
    const flags = (flag: string, values: readonly string[] = []) => values.flatMap((value) => [flag, value]);
    const output = await runIn(directory, project, [
      join(await installation, 'bin', 'docker-compose'),
      ...flags('--file', project.composeFiles),
      ...flags('--env-file', project.envFiles),
      ...flags('--profile', project.profiles),
      'config',
    ]);
    expect(loadProject(requestOf(project, directory)).model).toEqual(parseComposeConfig(output));
  });
});

// src/cli/everyday/deploy/checkout/variable-histories.test.ts compares Ruche with the same expectations.
describe('the documented rule for variables equals that of Compose while nothing is stored', requiresMicromamba, () => {
  test.each(Array.from({ length: HISTORY_COUNT }, (_, at) => at + 1))('for the history %i', async (seed) => {
    const compose = join(await installFromConda('docker-compose=5'), 'bin', 'docker-compose');
    for (const step of variableHistory(seed)) {
      if (step.kind !== 'deploy' || step.dotenv === undefined || step.hasStoredVariables) continue;
      const project = {
        files: { 'compose.yaml': HISTORY_COMPOSE_FILE, '.env': step.dotenv },
        variables: { ...step.shell, ...(step.preview && { RUCHE_PREVIEW: step.preview }) },
      };
      const output = await runIn(await writeProject(project), project, [compose, 'config']);
      const { services } = parseComposeConfig(output) as { services: Record<string, { environment?: object }> };
      const environments = Object.entries(services).map(([key, { environment = {} }]) => [key, environment]);
      expect(Object.fromEntries(environments), JSON.stringify(step)).toEqual(step.environments);
    }
  });
});

/** Serves as much of the API as a first deployment needs, and records the bodies of its create requests by kind. */
async function recordDeployment(directory: string): Promise<(kind: string) => string[]> {
  const created: { kind: string; body: string }[] = [];
  const bodiesOf = (kind: string) => created.filter((each) => each.kind === kind).map(({ body }) => body);
  const server = createServer(async (request, response) => {
    const [kind = '', id] = (request.url ?? '').replace(/^(\/v[\d.]+)?\/|\?.*/g, '').split('/');
    let answer: unknown = [];
    if (id === 'create') {
      created.push({ kind, body: await text(request) });
      answer = { ID: 'id' };
    } else if (kind === 'info') answer = { Swarm: { ControlAvailable: true, LocalNodeState: 'active' } };
    else if (kind === 'networks' && id !== undefined) answer = { Scope: 'swarm' };
    else if (id !== undefined) response.statusCode = 404;
    else if (kind === 'secrets' || kind === 'configs')
      answer = [...bodiesOf(kind), '{"Name":"outside"}'].map((body) => ({ ID: '', Spec: JSON.parse(body) }));
    response.setHeader('Api-Version', '1.51').setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify(response.statusCode === 404 ? { message: 'not found' } : answer));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(join(directory, 'api.sock')), 'listening');
  const deploy = 'stack deploy --detach=true --resolve-image never -c compose.yaml shop'.split(' ');
  await runIn(directory, version3Case, ['docker', '-H', `unix://${directory}/api.sock`, ...deploy]);
  return bodiesOf;
}

/** Adds the one intended difference: a writable host path ties its task to a node, and is created there. */
function withHostPathAsData(spec: ServiceSpec): ServiceSpec {
  if (spec.Name !== 'shop_minimal') return spec;
  const container = spec.TaskTemplate?.ContainerSpec;
  const Mounts = (container?.Mounts ?? []).map((mount) => ({ ...mount, BindOptions: { CreateMountpoint: true } }));
  return {
    ...spec,
    Labels: { ...spec.Labels, 'ruche.volume.affinity': 'require' },
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Mounts } },
  };
}

test('a version 3 file gives the specs of docker stack deploy', async () => {
  const directory = await writeProject(version3Case);
  const sent = await recordDeployment(directory);
  const request = requestOf(version3Case, directory);
  const stack = translateProject(loadProject(request), request.files);
  const byName = (specs: readonly { Name?: string }[]) => Object.fromEntries(specs.map((spec) => [spec.Name, spec]));

  expect(byName(stack.services.map(({ spec }) => canonicalServiceSpec(spec)))).toEqual(
    byName(
      sent('services').map((body) => canonicalServiceSpec(withHostPathAsData(decodeJson(serviceSpecSchema, body)))),
    ),
  );
  expect(
    byName(stack.networks.flatMap((each) => (each.kind === 'managed' ? canonicalNetworkSpec(each.spec) : []))),
  ).toEqual(byName(sent('networks').map((body) => canonicalNetworkSpec(decodeJson(networkCreateSchema, body)))));
  for (const kind of ['secrets', 'configs'] as const) {
    const specs = stack[kind].flatMap((each) =>
      each.kind === 'managed' ? { ...each.spec, Data: Buffer.from(each.content).toString('base64') } : [],
    );
    expect(byName(specs)).toEqual(byName(sent(kind).map((body) => JSON.parse(body))));
  }
});
