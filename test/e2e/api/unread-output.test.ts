// The docker CLI must not report success if the daemon goes away while it holds output of a container that has exited with 0.
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, type EngineKind } from '../../support/engines.ts';

/** More than the sockets and pipes hold, and less than what blocks the container. */
const OUTPUT_BYTES = 900_000;
const PRINT = `head -c ${OUTPUT_BYTES} /dev/zero`;

describe('unread output on the embedded engine', () => testUnreadOutput('embedded'));
describe('unread output on the docker engine', requiresDockerd, () => testUnreadOutput('docker'));

function testUnreadOutput(engine: EngineKind): void {
  let fixture: DaemonFixture;
  let directory: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-unread-'));
    fixture = await createDaemonFixture(engine);
  });
  afterAll(async () => {
    await fixture?.dispose();
    await rm(directory, { recursive: true });
  });

  test.each([
    ['run', 'stop'],
    ['run', 'kill'],
    ['attach', 'stop'],
    ['attach', 'kill'],
  ] as const)('%s is complete or fails after a %s of the daemon', async (client, ending) => {
    const { daemon } = fixture;
    const name = `${client}-${ending}`;
    const [started, resume] = [join(directory, `${name}.started`), join(directory, `${name}.resume`)];
    // The container prints dots until the client has seen one, because `docker attach` misses the earlier output.
    const script = `trap '${PRINT}; exit 0' USR1; while :; do printf .; sleep 0.1; done`;
    const options = `--name ${name} --network none busybox sh -c "${script}"`;
    const command =
      client === 'run' ? `docker run ${options}` : `docker run -d ${options} >&2; docker attach --no-stdin ${name}`;
    const reader = `{ head -c 1 >&2; touch ${started}; until test -e ${resume}; do sleep 0.1; done; tr -d . | wc -c; }`;
    const env = { DOCKER_HOST: `unix://${daemon.socket}`, DOCKER_CONTEXT: '' };
    const result = run('bash', ['-c', `set -o pipefail; ${command} | ${reader}`], { env });
    await waitFor('the client is attached', async () => existsSync(started));
    await daemon.dockerOk(['kill', '-s', 'USR1', name]);
    expect(await daemon.dockerOk(['wait', name])).toBe('0');
    await daemon[ending]();
    await writeFile(resume, '');
    const { status, stdout } = await result;
    await daemon.launch();
    const isComplete = Number(stdout) === OUTPUT_BYTES;
    expect(isComplete || status !== 0, `exit status ${status} after ${stdout.trim()} bytes`).toBe(true);
  });
}
