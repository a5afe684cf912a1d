// A stream is complete, or the command fails: with slow readers, failing sources and truncated input, on every path.
import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { findByArgument } from '../../../src/os/index.ts';
import { run, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const RUCHE = `${process.execPath} ${resolve('dist/ruche.mjs')}`;
const RUN = 'docker run --rm --network none -v $PWD/data:/data:ro';
/** More than a container's log can hold. */
const DATA_BYTES = 40_000_000;
const TIMEOUT_MS = 300_000;
/**
 * `slowly N` copies a stream of about N bytes. It pauses at the start, and again when the source has finished and the rest
 * is in buffers.
 */
const PRELUDE = 'set -eo pipefail; slowly() { sleep 1; head -c $(($1 - 300000)); sleep 6; cat; }';

let swarm: LabSwarm;
let directory: string;

type Path = 'socket' | 'https';

function sh(line: string, path: Path = 'socket') {
  const target =
    path === 'socket' ? `export DOCKER_HOST=unix://${swarm.socketOf('node1')}` : 'export DOCKER_CONTEXT=ruche';
  const setup = `${PRELUDE}; cd ${directory}; unset DOCKER_HOST; export DOCKER_CONFIG=$PWD/docker DOCKER_BUILDKIT=0`;
  return run('bash', ['--norc', '-c', `${setup}; ${target}; ${line}`], { timeoutMs: TIMEOUT_MS });
}

async function ok(line: string, path?: Path): Promise<string> {
  const { status, stdout, stderr } = await sh(line, path);
  expect(status, `${line}: ${stderr}${stdout}`).toBe(0);
  return stdout.trim();
}

async function failure(line: string, path?: Path): Promise<string> {
  const { status, stdout, stderr } = await sh(line, path);
  expect(status, line).not.toBe(0);
  return stderr + stdout;
}

const eventually = (line: string) => waitFor(line, async () => (await sh(line)).status === 0);
const onWorker = (line: string) => `DOCKER_HOST=unix://${swarm.socketOf('node2')} ${line}`;

async function peakMemoryBytes(host: string): Promise<number> {
  const pids = await findByArgument(hostPaths(swarm.lab, { name: host }).configuration);
  const status = await readFile(`/proc/${Math.min(...pids)}/status`, 'utf8');
  return Number(/VmHWM:\s+(\d+)/.exec(status)?.[1]) * 1024;
}

/** Starts a task on the worker that prints the data and exits after it has received SIGUSR1. */
async function startPrinter(name: string): Promise<void> {
  const script = `trap "cat /data; exit 0" USR1; echo ready; sleep 9999 & wait`;
  const placement = '--constraint node.hostname==node2 --restart-condition none --stop-signal KILL';
  const mount = `--mount type=bind,src=${directory}/data,dst=/data,ro`;
  await ok(
    `docker service create -dq --no-resolve-image --name ${name} ${placement} ${mount} busybox sh -c '${script}'`,
  );
  await eventually(`docker logs ${name}.1 | grep ready`);
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-streams-'));
  await writeFile(join(directory, 'data'), randomBytes(DATA_BYTES));
  await writeFile(join(directory, 'password'), 'correct horse battery\n');
  swarm = await LabSwarm.up('streams', { managers: 1, workers: 1 });
  const fingerprint = /sha256:\w+/.exec(await ok(`${RUCHE} endpoint enable`))?.[0];
  await ok(`${RUCHE} user create alice --role admin --password-file password`);
  const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`;
  await ok(`unset DOCKER_HOST; ${RUCHE} login ${url} --fingerprint ${fingerprint} -u alice --password-file password`);
  await startPrinter('task');
  await ok('tar -cf layer.tar data && docker import layer.tar large && docker save large > image.tar');
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('1 GB passes through run and exec to a reader that pauses, in bounded memory', async () => {
  const files = (path: string) => `${path} `.repeat(1e9 / DATA_BYTES);
  const expected = await ok(`cat ${files('data')} | cksum`);
  const before = await Promise.all(swarm.hosts.map(peakMemoryBytes));
  for (const command of [`${RUN} busybox`, 'docker exec task.1'])
    expect(await ok(`${command} cat ${files('/data')} | { sleep 8; slowly 1000000000; } | cksum`)).toBe(expected);
  for (const [index, host] of swarm.hosts.entries())
    expect((await peakMemoryBytes(host)) - (before[index] ?? 0), host).toBeLessThan(150e6);
});

describe.each(['socket', 'https'] as const)('through the %s', { timeout: TIMEOUT_MS }, (path) => {
  const slowly = `slowly ${DATA_BYTES}`;

  test('a slow reader gets every byte of every stream', async () => {
    const lines = [
      `${RUN} busybox cat /data | ${slowly} | cmp - data`,
      `${RUN} --log-driver none busybox sh -c 'cat /data >&2' 2>&1 >/dev/null | ${slowly} | cmp - data`,
      `${RUN} -i busybox cat < data | ${slowly} | cmp - data`,
      `${RUN} -i busybox cat /data < /dev/zero | ${slowly} | cmp - data`,
      `docker start -a $(docker create --network none -v $PWD/data:/data busybox cat /data) | ${slowly} | cmp - data`,
      `docker exec -i task.1 cat < data | ${slowly} | cmp - data`,
      `docker exec -i task.1 cat /data < /dev/zero | ${slowly} | cmp - data`,
      `${RUN} -t busybox seq 200000 | slowly 1400000 | tr -d '\\r' | cmp - <(seq 200000)`,
      `docker exec -t task.1 seq 200000 | slowly 1400000 | tr -d '\\r' | cmp - <(seq 200000)`,
      `docker cp task.1:/data - | ${slowly} | tar -xO | cmp - data`,
      `docker export $(docker create --network none large x) | ${slowly} | tar -xO data | cmp - data`,
      `docker save large | ${slowly} | cmp - image.tar`,
    ];
    await Promise.all(lines.map((line) => ok(line, path)));
  });

  test('a slow reader gets the whole output of a task on another node', async () => {
    await startPrinter(`printer-${path}`);
    const attached = ok(`docker attach --no-stdin printer-${path}.1 | ${slowly} | cmp - data`, path);
    const id = await ok(`docker inspect -f {{.Id}} printer-${path}.1`);
    await eventually(`${onWorker('docker')} events --since 1 --until 0s -f container=${id} | grep attach`);
    await ok(`docker kill -s USR1 printer-${path}.1`);
    await attached;
  });

  test('truncated archives are rejected', async () => {
    const half = (file: string) => `head -c ${DATA_BYTES / 2} ${file}`;
    for (const line of [
      `${half('image.tar')} | docker load`,
      `${half('layer.tar')} | docker import - truncated`,
      `${half('layer.tar')} | docker cp - task.1:/tmp`,
      `${half('layer.tar')} | docker build -t truncated -`,
      // Only the checksum is missing here.
      'tar -cz password | head -c -4 | docker import - truncated',
      'tar -cJ password | head -c -4 | docker cp - task.1:/tmp',
    ])
      expect(await failure(line, path), line).toMatch(/unexpected (EOF|end)/i);
    await failure('docker image inspect truncated');
  });
});

test.each([
  ['xz', 'xz -0'],
  ['bzip2', 'bzip2'],
  ['zstd', 'zstd -q'],
])('load, import, cp and build accept %s archives with several frames', async (name, compress) => {
  const frames = `split -b 3000 --filter '${compress}'`;
  await ok(`mkdir ${name}; cd ${name}; seq 5000 > file; printf 'FROM busybox\\nCOPY file /\\n' > Dockerfile`);
  await ok(`tar -cC ${name} . | ${frames} > ${name}.archive`);
  const checkFile = (container: string, file: string) =>
    `docker cp ${container}:${file} - | tar -xO | cmp - ${name}/file`;
  const checkImage = (image: string) => checkFile(`$(docker create --network none ${image} x)`, '/file');
  await ok(`docker cp - task.1:/home < ${name}.archive && ${checkFile('task.1', '/home/file')}`);
  await ok(`docker import ${name}.archive ${name} && ${checkImage(name)}`);
  await ok(`docker save ${name} | ${frames} > ${name}.image && docker load -i ${name}.image && ${checkImage(name)}`);
  // The CLI takes an input whose format it does not know for a Dockerfile, so this uses the API.
  const build = `curl -s --unix-socket ${swarm.socketOf('node1')} -H Content-Type:application/x-tar`;
  await ok(
    `${build} --data-binary @${name}.archive 'http://d/build?t=built-${name}' && ${checkImage(`built-${name}`)}`,
  );
});

test('a client that has stopped reading does not block the removal of its container', async () => {
  const blocked = 'until docker logs --tail 1 stalled | grep y; do sleep 0.2; done; sleep 1';
  const reader = `{ head -c 2; ${blocked}; timeout 30 docker rm -f stalled >&2; cat > /dev/null; }`;
  const { status, stderr } = await sh(`docker run --name stalled --network none busybox yes | ${reader}`);
  expect([status, stderr]).toEqual([137, 'stalled\n']);
});

test('a client without input that disconnects does not end the input of another client', async () => {
  const visit = 'timeout -s KILL 1 docker attach --no-stdin counter >&2 || true';
  const input = `{ echo 1; until docker top counter >&2; do sleep 0.2; done; ${visit}; sleep 2; echo 2; }`;
  expect(await ok(`${input} | ${RUN} -i --name counter busybox wc -l`)).toBe('2');
});

test('logs --follow says that lines were skipped when it falls behind the rotation', async () => {
  const script = 'trap "seq 3000000; exit" USR1; echo ready; sleep 999 & wait';
  await ok(`docker run -d --name chatty --network none --log-opt max-size=1m busybox sh -c '${script}'`);
  const reader = '{ read line; docker kill -s USR1 chatty; docker wait chatty; tail -n 1; }';
  const { stdout, stderr } = await sh(`docker logs -f chatty | ${reader}`);
  expect(stdout).toMatch(/\n3000000\n$/);
  expect(stderr).toContain('log lines were skipped');
});

test.each([
  ['cp', 'docker cp $id:/home -'],
  ['export', 'docker export $id'],
])('%s is complete or fails if its container is removed meanwhile', async (name, command) => {
  const script = 'cp /data /home/1; cp /data /home/2; seq 300 | xargs -I{} touch /home/file{}; touch /ready; sleep 999';
  const id = await ok(`docker run -d --network none -v $PWD/data:/data:ro busybox sh -c '${script}'`);
  await eventually(`docker exec ${id} ls /ready`);
  const reader = `{ head -c 10000000; timeout 20 docker rm -f $id >&2 || true; cat; }`;
  const { status } = await sh(`id=${id}; ${command} | ${reader} > ${name}.tar`);
  const files = await ok(`{ tar -tf ${name}.tar || true; } | grep -c 'home/.'`);
  expect(status !== 0 || files === '302', `exit status ${status} with ${files} files`).toBe(true);
});

test('cp fails if its file shrinks while it is read', async () => {
  await ok('docker exec task.1 cp /data /home/shrinking');
  const reader = '{ head -c 1000; docker exec task.1 truncate -s 0 /home/shrinking; cat; }';
  expect(await failure(`docker cp task.1:/home/shrinking - | ${reader} > /dev/null`)).toContain('unexpected EOF');
});

test('an upload that breaks off between two files fails', async () => {
  const oneFile = 'head -c 1024 <(tar -c password)';
  for (const path of ['/images/create?fromSrc=-\\&repo=broken', '/containers/task.1/archive?path=/tmp']) {
    const method = path.startsWith('/images') ? 'POST' : 'PUT';
    const request = `printf '%s %s HTTP/1.1\\r\\nHost: d\\r\\nContent-Length: 10240\\r\\n\\r\\n' ${method} ${path}`;
    const response = await ok(`{ ${request}; ${oneFile}; sleep 1; } | socat -t5 - UNIX:${swarm.socketOf('node1')}`);
    expect(response).toContain('400 Bad Request');
  }
  await failure('docker image inspect broken');
});

test('attach with logs returns the earlier output and then the new output, each once', async () => {
  const script = 'trap "echo two; exit" USR1; echo one; sleep 999 & wait';
  await ok(`docker run -d --name replayed --network none busybox sh -c '${script}'`);
  const curl = `curl -sN -XPOST --unix-socket ${swarm.socketOf('node1')}`;
  const attach = `${curl} 'http://d/containers/replayed/attach?logs=1&stream=1&stdout=1' | stdbuf -o0 tr -cd 'a-z\\n'`;
  const signal = 'docker kill -s USR1 replayed > /dev/null';
  expect(await ok(`${attach} | { head -n 1; ${signal}; cat; }`)).toBe('one\ntwo');
  const restart = 'read line; read line; docker start replayed > /dev/null';
  expect(await ok(`${attach} | { ${restart}; head -n 1; ${signal}; cat; }`)).toBe('one\ntwo');
});

test('wait is not delayed by a client that was attached before it and does not read', async () => {
  const id = await ok(`docker create --network none busybox head -c 900000 /dev/zero`);
  const reader = `{ head -c 1 > /dev/null; timeout 30 docker wait ${id}; cat > /dev/null; }`;
  expect(await ok(`docker start -a ${id} | ${reader}`)).toBe('0');
});

test('streams from a worker fail if it is lost, even after the container has exited with 0', async () => {
  await startPrinter('last');
  const id = await ok('docker inspect -f {{.Id}} last.1');
  const pause = (name: string) => `touch ${name}.paused; until test -e resume; do sleep 0.2; done; cat > /dev/null`;
  const results = [
    failure(`docker attach --no-stdin last.1 | { head -c ${DATA_BYTES - 2_000_000} > /dev/null; ${pause('attach')}; }`),
    failure(`docker exec task.1 cat /data | { head -c 1 > /dev/null; ${pause('exec')}; }`),
    failure(`docker cp task.1:/data - | { head -c 1 > /dev/null; ${pause('cp')}; }`),
  ];
  await eventually(`${onWorker('docker')} events --since 1 --until 0s -f container=${id} | grep attach`);
  await ok('docker kill -s USR1 last.1');
  await eventually('ls attach.paused exec.paused cp.paused');
  // The queue on the worker ends up with what the connection to the manager cannot hold.
  await sh('timeout 5 docker wait last.1');
  await swarm.kill('node2');
  await ok('touch resume');
  for (const output of await Promise.all(results)) expect(output).toMatch(/node2|unexpected EOF/);
});
