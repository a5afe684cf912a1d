import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import type { ClusterStatus } from '../../../src/contract/index.ts';
import type { Finding } from '../../../src/diagnostics/index.ts';
import { isHardenedRunc } from '../../../src/model/index.ts';
import { parseRuncVersion } from '../../../src/os/index.ts';
import { run, succeed } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, engineKinds } from '../../support/engines.ts';

test.each(engineKinds)(
  'names the runc of the %s engine, and warns only if it is old',
  requiresDockerd,
  async (engine) => {
    const { daemon, dockerd, dispose } = await createDaemonFixture(engine);
    onTestFinished(dispose);
    const directory = await mkdtemp(join(tmpdir(), 'ruche-doctor-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const version = parseRuncVersion(await succeed('runc', ['--version'])) ?? expect.unreachable();
    const isOld = !isHardenedRunc(version);
    const namesVersion = expect.stringContaining(`runc ${version}`);

    const config = join(directory, 'ruche.json');
    await writeFile(config, JSON.stringify({ engine, dockerSocket: dockerd?.socket }));
    const doctor = await run(process.execPath, ['dist/ruche.mjs', 'doctor', '--json', '--config', config]);
    const findings: Finding[] = JSON.parse(doctor.stdout);
    expect(findings.find(({ name }) => name === 'runc')).toMatchObject({
      state: isOld ? 'note' : 'ok',
      detail: namesVersion,
    });

    const status = () => fetchApi<ClusterStatus>(daemon.socket, '/ruche/v1/status');
    await daemon.initSwarm();
    await expect.poll(async () => (await status()).Health).toBe('healthy');
    expect((await status()).Warnings).toEqual([]);
    const operator = { Name: 'olivia', Grants: [{ Role: 'operator', Stack: 'shop' }] };
    await fetchApi(daemon.socket, '/ruche/v1/users', { body: operator });
    const Warnings = isOld ? [{ Message: expect.stringContaining('operators may become root') }] : [];
    if (engine === 'docker') Warnings.push({ Message: expect.stringContaining('without user namespaces') });
    await expect.poll(status).toMatchObject({ Health: 'healthy', Warnings });
    // The status includes the summary of a paused node.
    await daemon.dockerOk(['node', 'update', '--availability', 'pause', await daemon.dockerOk(['node', 'ls', '-q'])]);
    const messages = (await status()).Nodes.Attention.map(({ RuntimeWarning }) => RuntimeWarning?.Message);
    expect(messages).toEqual([isOld ? namesVersion : undefined]);
  },
);
