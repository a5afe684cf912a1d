// Runs the same projects under Compose 5 on Docker 26 and under `ruche deploy` on three nodes.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { IDLE, runInContainer, trackFiles, writeProjectFile } from '../../support/compose/project-directory.ts';
import { OBSERVER_DOCKERFILE, RandomProject } from '../../support/compose/random-project.ts';
import { hasMicromamba, requiresMicromamba } from '../../support/conda.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import {
  REFERENCE_DOCKER_TIMEOUT_MS,
  type ReferenceDocker,
  requiresReferenceDocker,
  startReferenceDocker,
} from '../../support/reference-docker.ts';
import { repetitions } from '../../support/tier.ts';
import { firstBlock, parseSteps } from '../../support/tutorial.ts';

const SEEDS = process.env.SEED?.split(',').map(Number) ?? Array.from({ length: repetitions(2) }, (_, at) => at + 1);

/** Turns a line from Compose into the one from Ruche. docs/reference/compose.md must list each of these differences. */
function withAcceptedDifferences(line: string): string {
  return line.replace(/^(\/m\/settings|\/run\/secrets\/token) \d+:\d+ 644/, '$1 0:0 444');
}

/** Only Ruche mounts a config with `content`, and each private file of a read-only directory. */
const EXTRA_MOUNT = /^mount \/m\/(inline|sites\/.+|space\/.+) ro$/;

describe('next to Docker Compose', hasMicromamba ? requiresReferenceDocker : requiresMicromamba, () => {
  let root: string;
  let swarm: LabSwarm;
  let reference: ReferenceDocker;
  const socket = () => swarm.socketOf('node1');
  const { ruche, docker } = commandsOn(socket);
  const referenceDocker = (line: string) => succeed('docker', line.split(' '), { env: reference.env });

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-compose-'));
    reference = await startReferenceDocker('compose');
    swarm = await LabSwarm.up(`compose-${process.pid}`, { managers: 1, workers: 2, heartbeat: 'long' });
    const build = `build --network=none -t observer ${dirname(writeProjectFile(root, 'image/Dockerfile', OBSERVER_DOCKERFILE))}`;
    await Promise.all([docker(build), referenceDocker(build)]);
  }, REFERENCE_DOCKER_TIMEOUT_MS);
  afterAll(async () => {
    await Promise.all([swarm?.down(), reference?.dockerd.stop()]);
    rmSync(root, { recursive: true, force: true });
  });

  test.each(SEEDS)('containers observe the same files, variables, names, starts and data (seed %i)', async (seed) => {
    const name = `seed${seed}`;
    const [ours, theirs] = [join(root, 'ruche', name), join(root, 'compose', name)];
    const project = new RandomProject(seed, [ours, theirs]);
    const compose = (line: string) =>
      succeed('docker', `compose -f ${theirs}/compose.yaml ${line}`.split(' '), {
        env: { ...reference.env, PWD: theirs },
      });
    const deploy = (options: readonly string[]) =>
      succeed(
        process.execPath,
        [...`dist/ruche.mjs deploy -H unix://${socket()} --pull never -f ${ours}/compose.yaml`.split(' '), ...options],
        { env: { PWD: ours } },
      );
    const observed = project.servers;
    const inBoth = ({ name: server, node }: (typeof observed)[number], script: string) =>
      Promise.all([
        runInContainer(swarm.socketOf(node), `server=${name}/${server}`, script),
        runInContainer(reference.dockerd.socket, `server=${name}/${server}`, script),
      ]);
    onTestFinished(async () => void (await Promise.all([compose('down'), ruche(`stack rm ${name} --yes`)])));

    async function deployAndCompare(step: string, ...options: string[]): Promise<void> {
      await trackFiles(ours);
      await Promise.all([compose('up --detach'), deploy(options)]);
      for (const server of observed) await inBoth(server, 'until test -e /tmp/ready; do sleep 0.2; done');
      for (const server of observed) {
        const [actual, expected] = await inBoth(server, project.observer);
        expect(expected).toContain(`${server.name} resolves`);
        expect(expected).not.toContain('after 0 starts');
        const lines = actual.split('\n').filter((line) => !EXTRA_MOUNT.test(line));
        expect.soft(lines, `${server.name} after ${step}`).toEqual(expected.split('\n').map(withAcceptedDifferences));
      }
    }

    await project.create();
    // The nodes of a lab see the project's own directory, so the plan needs confirmation that it does not use those files.
    await deployAndCompare('the first deployment', '--yes');
    await deployAndCompare('no change');
    project.changeOneServer();
    await deployAndCompare('a change of one service');
    await project.changeFiles();
    await deployAndCompare('a change of the files');
    // Compose starts a completed service again at each `up`.
    expect(await inBoth(observed[0] ?? expect.unreachable(), 'xargs < /journal/setup')).toEqual(['1 2', '1 1 1 2']);
  });

  test('Compose runs a file with x-ruche, and docker stack accepts it', async () => {
    const text = firstBlock(readFileSync('docs/guides/protect-data.md', 'utf8'), 'yaml');
    expect(text).toContain('x-ruche:');
    const file = writeProjectFile(root, 'protected/compose.yaml', text);
    const idle = [`CMD ${JSON.stringify(['sh', '-c', IDLE])}`];
    await importImages(reference.dockerd, { 'gitea/gitea:latest': idle, 'mariadb:latest': idle });
    const compose = `compose -p protected -f ${file}`;
    onTestFinished(async () => void (await referenceDocker(`${compose} down --volumes`)));
    const { status, stderr } = await run('docker', `${compose} up --wait`.split(' '), { env: reference.env });
    expect({ status, stderr }).toEqual({ status: 0, stderr: expect.not.stringMatching(/warn|x-ruche/i) });
    expect(await referenceDocker(`${compose} ps --services`)).toBe('app\ndb');

    // The format of `docker stack` has no key `name`.
    const stackFile = writeProjectFile(root, 'protected/stack.yaml', text.replace(/^name: .*\n/, ''));
    expect(await referenceDocker(`stack config -c ${stackFile}`)).toContain('gitea/gitea');
  });

  test('the guides move a running project with all its data, also after a rehearsal, and then move it back', async () => {
    const guide = readFileSync('docs/guides/from-compose.md', 'utf8');
    const project = dirname(writeProjectFile(root, 'shop/compose.yaml', firstBlock(guide, 'yaml')));
    writeProjectFile(project, '.env', 'POSTGRES_PASSWORD=secret');
    writeProjectFile(project, 'config/settings', 'settings');
    const idle = [`CMD ${JSON.stringify(['sh', '-c', IDLE])}`];
    for (const engine of [reference.dockerd, { socket: socket() }])
      await importImages(engine, { 'postgres:17': idle, 'example/shop:latest': idle, 'busybox:latest': idle });
    const preamble = `cd ${project}; ruche() { '${process.execPath}' '${resolve('dist/ruche.mjs')}' "$@"; }`;
    const bash = (script: string) => ['-eo', 'pipefail', '-c', `${preamble}; exec 2>&1\n${script}`];
    const shell = (script: string) => succeed('bash', bash(script), { env: reference.env });

    const fingerprint = /sha256:\w+/.exec(await ruche('endpoint enable'))?.[0];
    const password = `--password-file ${writeProjectFile(root, 'password', 'correct horse battery')}`;
    await ruche(`user create alice --role admin ${password}`);
    const login = `ruche login https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378 --fingerprint ${fingerprint} -u alice ${password}`;
    await waitFor('the login', async () => (await run('bash', bash(login), { env: reference.env })).status === 0);

    const data = Object.entries({ db: '/var/lib/postgresql/data', web: '/app/uploads /app/sessions' });
    const list = (paths: string) => `find ${paths} -exec stat -c '%n %u:%g %a' {} + | sort; grep -r . ${paths} | sort`;
    const steps = parseSteps(guide).map(({ script }) => script.replace('stack rm', '$& --yes'));
    await shell('docker compose up --detach');
    for (const round of ['rehearsal', 'final']) {
      const expected = await Array.fromAsync(data, ([service, paths]) => {
        const write = `for path in ${paths}; do echo row > $path/${round}; chown -R 999:998 $path; chmod 700 $path; done`;
        return runInContainer(
          reference.dockerd.socket,
          `com.docker.compose.service=${service}`,
          `${write}; ${list(paths)}`,
        );
      });
      await shell(steps.slice(0, -1).join('\n'));
      const actual = await Array.fromAsync(data, ([service, paths]) =>
        succeed('docker', ['-H', `unix://${socket()}`, 'exec', `shop_${service}.1`, 'sh', '-ec', list(paths)]),
      );
      expect(actual).toEqual(expected);
      if (round === 'rehearsal') await shell(steps.slice(-1).join());
    }
    expect(await shell('rm -r uploads; ruche deploy --context ruche')).toContain('is unchanged');

    // The old server still has its volumes, so the deletion shows whether files of two times get mixed.
    const change = (paths: string) => `for path in ${paths}; do mv $path/final $path/newer; done; ${list(paths)}`;
    const onCluster = await Array.fromAsync(data, ([service, paths]) =>
      succeed('docker', ['-H', `unix://${socket()}`, 'exec', `shop_${service}.1`, 'sh', '-ec', change(paths)]),
    );
    const [printVariables, ...laterSteps] = parseSteps(readFileSync('docs/guides/back-to-compose.md', 'utf8'));
    expect(await shell(`rm .env; ${printVariables?.script}`)).toMatch(/POSTGRES_PASSWORD .* secret/);
    writeProjectFile(project, '.env', 'POSTGRES_PASSWORD=secret');
    await shell(laterSteps.map(({ script }) => script).join('\n'));
    const underCompose = await Array.fromAsync(data, ([service, paths]) =>
      runInContainer(reference.dockerd.socket, `com.docker.compose.service=${service}`, list(paths)),
    );
    expect(underCompose).toEqual(onCluster);
  });
});
