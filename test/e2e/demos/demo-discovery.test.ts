import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { addressOf, findLab, type Lab, pathsOf } from '../../../src/lab/index.ts';
import { succeed, until } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';

/** Runs the commands in this README on a lab of eight hosts, the size that `npm start` creates. */
const README = 'examples/slip-poule/README.md';
const name = `e2e-slip-${process.pid}`;
const size = ['--lab', name, '--managers', '3', '--workers', '5'];

let lab: Lab;
let tools: string;
beforeAll(async () => {
  tools = await mkdtemp(join(tmpdir(), 'ruche-e2e-readme-'));
  const program = `#!/bin/sh\nexec ${process.execPath} ${resolve('dist/ruche.mjs')} "$@"\n`;
  await writeFile(join(tools, 'ruche'), program, { mode: 0o755 });
  await labOk(['up', ...size]);
  lab = await findLab(name);
  expect(await follow('Build the images')).toBe(
    'Loaded image: ippontrain/slip:v0.0.1\nLoaded image: ippontrain/poule:v0.0.1',
  );
});
afterAll(async () => {
  await labOk(['down', '--lab', name]);
  await rm(tools, { recursive: true });
});

/** Runs the commands below a heading of the README, as a terminal would. */
async function follow(heading: string): Promise<string> {
  const [, section = ''] = (await readFile(README, 'utf8')).split(`\n## ${heading}\n`);
  const [, commands = ''] = section.split('\n```\n');
  expect(commands).not.toBe('');
  // There may be other labs here.
  const named = commands.replaceAll('ruche lab exec', `ruche lab exec --lab ${name}`);
  const env = { PATH: `${tools}:${process.env.PATH}`, DOCKER_HOST: `unix://${pathsOf(lab, { name: 'node1' }).socket}` };
  return succeed('sh', ['-ec', named], { env });
}

interface Tick {
  readonly answers: readonly (readonly [who: string, version: string, ms: number])[];
  readonly failures: readonly string[];
}

/** What poule saw of late, as its page asks for it at a host; nothing while it can't be asked. */
async function seen(host = 'node1'): Promise<readonly Tick[]> {
  const page = `http://${addressOf(lab, { name: host })}:8080/ticks`;
  const answer = await fetch(page, { signal: AbortSignal.timeout(5_000) }).catch(() => undefined);
  let text = '';
  for await (const piece of answer?.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += piece;
    if (text.includes('\n\n')) break;
  }
  const [first = ''] = text.split('\n\n');
  return first === '' ? [] : (JSON.parse(first.replace('data: ', '')) as readonly Tick[]).slice(-8);
}

const answersIn = (ticks: readonly Tick[]) => ticks.flatMap(({ answers }) => answers);
const names = (ticks: readonly Tick[]) => new Set(answersIn(ticks).map(([who]) => who));
const untilAnswering = (count: number) =>
  until(`${count} answer`, async () => {
    const ticks = await seen();
    return names(ticks).size === count && ticks;
  });

test('services of packed images find each other, and the page is on every host', async () => {
  await follow('Deploy the services');
  await untilAnswering(1);
  for (const { name: host } of lab.hosts) expect(names(await seen(host)).size).toBe(1);
});

test('three replicas serve about three times as many requests as one', async () => {
  // A replica handles one request at a time in 100 ms, so it serves at most 20 requests in the 2 s that `seen` covers.
  // The baseline must come from a window in which the single replica was saturated.
  const baseline = await until('one replica is saturated', async () => {
    const ticks = await seen();
    const { length } = answersIn(ticks);
    return names(ticks).size === 1 && length >= 16 && length <= 20 && length;
  });
  await follow('Scale the service');
  await untilAnswering(3);
  await until('the throughput has tripled, with a fair share for each replica', async () => {
    const responses = answersIn(await seen());
    const shares = [...Map.groupBy(responses, ([who]) => who).values()].map(({ length }) => length);
    const isBalanced = shares.length === 3 && shares.every((count) => count >= 0.75 * baseline);
    return isBalanced && responses.length >= 2.7 * baseline;
  });
});

test('one that dies is replaced', async () => {
  const before = names(await untilAnswering(3));
  await follow('Kill a replica');
  await until('three answer, one of them new', async () => {
    const now = names(await seen());
    return now.size === 3 && [...now].some((who) => !before.has(who));
  });
});

test('npm start brings the images of the other versions, and leaves services alone that are there', async () => {
  const { scripts } = JSON.parse(await readFile('package.json', 'utf8')) as { readonly scripts: { start: string } };
  const [, deploy = ''] = /--run '(.*)'/.exec(scripts.start) ?? [];
  expect(await labOk(['up', ...size, '--run', deploy])).toContain('docker service scale slip=6');
});

test('the swarm goes back from a version that is ill', async () => {
  await follow('Roll back a failed update');
  const tasks = await labOk(['exec', '--lab', name, 'node1', 'docker', 'service', 'ps', '--no-trunc', 'slip']);
  expect(tasks).toContain('task: non-zero exit (143): dockerexec: unhealthy container');
  expect(new Set(answersIn(await seen()).map(([, version]) => version))).toEqual(new Set(['v0.0.1']));
});
