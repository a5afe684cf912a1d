import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { findLab, hostPaths, type Lab, labHostAddress } from '../../../src/lab/index.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { isSoak } from '../../support/tier.ts';

/** The tests run the commands in this README. */
const README = 'examples/slip-poule/README.md';
const name = `e2e-slip-${process.pid}`;
/** A soak run has the eight hosts of `npm start`, as `demo-networks.test.ts` does in every run. */
const [managers, workers] = isSoak ? ['3', '5'] : ['1', '2'];
const size = ['--lab', name, '--managers', managers, '--workers', workers];

let lab: Lab;
let tools: string;
beforeAll(async () => {
  tools = await mkdtemp(join(tmpdir(), 'ruche-e2e-readme-'));
  const wrapperScript = `#!/bin/sh\nexec ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"\n`;
  await writeFile(join(tools, 'ruche'), wrapperScript, { mode: 0o755 });
  await labOk(['up', ...size]);
  lab = await findLab(name);
  expect(await runReadmeSection('Build the images')).toBe(
    'Loaded image: ippontrain/slip:v0.0.1\nLoaded image: ippontrain/poule:v0.0.1',
  );
});
afterAll(async () => {
  await labOk(['down', '--lab', name]);
  await rm(tools, { recursive: true });
});

/** Runs the commands under a README heading in a shell. */
async function runReadmeSection(heading: string): Promise<string> {
  const [, section = ''] = (await readFile(README, 'utf8')).split(`\n## ${heading}\n`);
  const [, commands = ''] = section.split('\n```\n');
  expect(commands).not.toBe('');
  // Name the lab explicitly, because other labs may be running on this host.
  const named = commands.replaceAll('ruche lab exec', `ruche lab exec --lab ${name}`);
  const env = {
    PATH: `${tools}:${process.env.PATH}`,
    DOCKER_HOST: `unix://${hostPaths(lab, { name: 'node1' }).socket}`,
  };
  return succeed('sh', ['-ec', named], { env });
}

interface Tick {
  readonly answers: readonly (readonly [replica: string, version: string, ms: number])[];
  readonly failures: readonly string[];
}

/**
 * Returns the most recent ticks that poule recorded, fetched through `host` as its web page does. Returns none if poule
 * is unreachable.
 */
async function recentTicks(host = 'node1'): Promise<readonly Tick[]> {
  const page = `http://${labHostAddress(lab, { name: host })}:8080/ticks`;
  const response = await fetch(page, { signal: AbortSignal.timeout(5_000) }).catch(() => undefined);
  let text = '';
  for await (const chunk of response?.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (text.includes('\n\n')) break;
  }
  const [first = ''] = text.split('\n\n');
  return first === '' ? [] : (JSON.parse(first.replace('data: ', '')) as readonly Tick[]).slice(-8);
}

const responsesIn = (ticks: readonly Tick[]) => ticks.flatMap(({ answers }) => answers);
const replicaNames = (ticks: readonly Tick[]) => new Set(responsesIn(ticks).map(([replica]) => replica));
const waitForRespondingReplicas = (count: number) =>
  waitFor(`${count} replicas respond`, async () => {
    const ticks = await recentTicks();
    return replicaNames(ticks).size === count && ticks;
  });

test('services built from packed images discover each other, and every host serves the page', async () => {
  await runReadmeSection('Deploy the services');
  await waitForRespondingReplicas(1);
  for (const { name: host } of lab.hosts) expect(replicaNames(await recentTicks(host)).size).toBe(1);
});

test('three replicas serve about three times as many requests as one', async () => {
  // A replica handles one request at a time in 100 ms, so it serves at most 20 requests in the 2 s that `recentTicks`
  // covers. The baseline must come from a window in which the single replica was saturated.
  const baseline = await waitFor('one replica is saturated', async () => {
    const ticks = await recentTicks();
    const { length } = responsesIn(ticks);
    return replicaNames(ticks).size === 1 && length >= 16 && length <= 20 && length;
  });
  await runReadmeSection('Scale the service');
  await waitForRespondingReplicas(3);
  await waitFor('the throughput has tripled, with a fair share for each replica', async () => {
    const responses = responsesIn(await recentTicks());
    const shares = [...Map.groupBy(responses, ([replica]) => replica).values()].map(({ length }) => length);
    const isBalanced = shares.length === 3 && shares.every((count) => count >= 0.75 * baseline);
    return isBalanced && responses.length >= 2.7 * baseline;
  });
});

test('replaces a replica that is killed', async () => {
  const before = replicaNames(await waitForRespondingReplicas(3));
  await runReadmeSection('Kill a replica');
  await waitFor('three replicas respond, including a new one', async () => {
    const now = replicaNames(await recentTicks());
    return now.size === 3 && [...now].some((replica) => !before.has(replica));
  });
});

test('the deploy step of npm start runs the example as a stack', async () => {
  await runReadmeSection('Clean up');
  const networks = () => labOk(['exec', '--lab', name, 'node1', 'docker', 'network', 'ls']);
  await expect.poll(networks).not.toContain('disco');
  const { scripts } = JSON.parse(await readFile('package.json', 'utf8')) as { readonly scripts: { start: string } };
  const [, deploy = ''] = /--run '(.*)'/.exec(scripts.start) ?? [];
  const instructions = await labOk(['up', ...size, '--run', deploy]);
  expect(instructions).toContain('ruche scale demo_slip=6');
  expect(instructions).toMatch(/Write a note here.*\s+http:\/\/[\d.]+:8082/);
  // The instructions come last, and the progress must not wait for them.
  expect(instructions).not.toContain('Deploying revision');
  await waitForRespondingReplicas(3);
});

test('rolls back an update to an unhealthy version', async () => {
  await runReadmeSection('Roll back a failed update');
  const service = await labOk(['exec', '--lab', name, 'node1', 'docker', 'service', 'inspect', 'demo_slip']);
  expect(JSON.parse(service)).toMatchObject([{ UpdateStatus: { State: 'rollback_completed' } }]);
  expect(new Set(responsesIn(await recentTicks()).map(([, version]) => version))).toEqual(new Set(['v0.0.1']));
});
