// A whole project is deployed from one checkout, and then from a clone with another user, umask, path and builder.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { commandsOn } from '../../support/backups.ts';
import { run, waitFor } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importDebian } from '../../support/recipe/images.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const FILES = {
  'compose.yaml': `
name: shop
include: [postgres/compose.yaml]
services:
  web:
    build: .
    command: [sh, -c, 'trap "exit 0" TERM; sleep 10000 & wait']
    environment: {TOKEN: $TOKEN}
    secrets: [db_password]
    volumes: ["./certs:/certs:ro", "./uploads:/uploads"]
    deploy: {update_config: {monitor: ${SHORT_WAITS.monitor}}}
`,
  Dockerfile: 'FROM debian:trixie-slim\nCOPY . /app/\n',
  '.dockerignore': '.git\n.env\ncerts\npostgres\nuploads\n',
  '.gitignore': '.env\n/certs\n/uploads\n',
  '.env': 'TOKEN=sesame\n',
  'certs/site.pem': 'certificate\n',
  'certs/site.key': 'key\n',
  'src/version': 'one\n',
  'uploads/first': 'first upload\n',
};

describe('a fresh clone', { ...requiresDockerd, timeout: TEST_TIMEOUT_MS }, () => {
  let directory: string;
  let swarm: LabSwarm;
  let dockerd: Dockerd;
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));
  const tasksOf = async (service: string) => (await docker(`service ps -q shop_${service}`)).split('\n').sort();

  /** Runs a script in the test's directory, and returns all of its output. */
  async function shell(script: string, env: Record<string, string>): Promise<string> {
    const prelude = `ruche() { '${process.execPath}' '${resolve('dist/ruche.mjs')}' "$@"; }; cd '${directory}'; exec 2>&1`;
    const { status, stdout } = await run('sh', ['-ec', `${prelude}\n${script}`], { env, timeoutMs: TEST_TIMEOUT_MS });
    expect(status, stdout).toBe(0);
    return stdout;
  }
  const asAdministrator = (script: string) => shell(script, { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });
  const asOperator = (script: string) =>
    shell(`umask 077\n${script}`, {
      DOCKER_CONFIG: join(directory, 'alice'),
      DOCKER_HOST: '',
      DOCKER_CONTEXT: 'ruche',
    });
  const deployClone = () => asOperator('cd ci/clone; ruche deploy --builder runner --verbose');

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-clone-'));
    for (const [name, text] of Object.entries(FILES)) {
      const path = join(directory, 'laptop', name);
      await mkdir(dirname(path), { recursive: true });
      await writeFile(path, text, { mode: name.endsWith('.key') ? 0o600 : 0o644 });
    }
    await writeFile(join(directory, 'password'), 'correct horse battery\n');
    dockerd = await startDockerd('clone', undefined, SYSTEM_DOCKER);
    swarm = await LabSwarm.up('fresh-clone', { managers: 1, workers: 2, heartbeat: 'long' });
    await importDebian(swarm.socketOf('node1'));
    await asAdministrator(`docker save debian:trixie-slim | docker -H unix://${dockerd.socket} load
      ruche user create alice --role operator --stack shop --password-file password`);
    const fingerprint = /sha256:\w+/.exec(await asAdministrator('ruche endpoint enable'))?.[0];
    const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`;
    const login = `ruche login ${url} --fingerprint ${fingerprint} -u alice --password-file password`;
    await waitFor('the login', () => asOperator(`${login}; echo done`).catch(() => undefined));
    await asOperator(`docker context create runner --docker host=unix://${dockerd.socket}`);
  }, TEST_TIMEOUT_MS);
  afterAll(async () => {
    await Promise.all([swarm?.down(), dockerd?.stop()]);
    await rm(directory, { recursive: true, force: true });
  });

  test('finds the stack unchanged, without a build', async () => {
    await asAdministrator(`cd laptop
      git init -q
      ruche recipe add postgres
      git add .
      git -c user.name=a -c user.email=a@example.com commit -qm first
      ruche deploy --yes --builder cluster --local-data copy`);
    await ruche('exec -n shop_web sh -c', ['echo second upload > /uploads/second']);
    await asOperator('git clone -q laptop ci/clone; chown -R 1234:1234 ci');
    const output = await deployClone();
    expect(output).toContain('The stack shop is unchanged');
    expect(output).not.toContain('Building');
  });

  test('restarts only the service whose source it has changed', async () => {
    const [web, db] = [await tasksOf('web'), await tasksOf('db')];
    await writeFile(join(directory, 'ci/clone/src/version'), 'two\n');
    const output = await deployClone();
    expect(output).toContain('The image of web was built because of changes to the files in its context.');
    expect(output).not.toMatch(/(Building the image of db|The image of db was built)/);
    expect(await tasksOf('db')).toEqual(db);
    expect(await tasksOf('web')).not.toEqual(web);
    const script = 'echo $TOKEN $(cat /app/src/version /certs/* /uploads/*; stat -c %a /app/src /app/src/version)';
    expect(await ruche('exec -n shop_web sh -c', [script])).toContain(
      'sesame two key certificate first upload second upload 755 644',
    );
  });
});
