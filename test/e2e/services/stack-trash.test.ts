// This test follows "Restore a removed volume" in docs/guides/stateful-services.md. The tests build on each other.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';

const STACK = `name: shop
services:
  db:
    image: postgres:15
    stop_signal: SIGINT
    environment: {PGPASSWORD: "\${DB_PASSWORD:?}"}
    healthcheck: {test: pg_isready, interval: 10s, start_interval: 1s, start_period: 2m}
    secrets: [key]
    volumes: [data:/data, uploads:/uploads, ./scripts:/scripts:ro]
    deploy:
      placement: {constraints: [node.role == worker]}
      update_config: {monitor: ${SHORT_WAITS.monitor}}
secrets:
  key: {file: ./key}
volumes:
  data:
  uploads:
`;

describe('a removed stack with PostgreSQL', { ...requiresPostgres }, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));
  const inside = (script: string) => ruche('exec -n shop_db sh -ec', [script]);
  /** Logs in with the password in the task's environment. */
  const countRows = () => inside('psql -h 127.0.0.1 -U shop -d postgres -Atc "select count(*) from orders"');

  /** Deploys the project with a new password and a new key, and deletes the checkout. */
  async function deploy(key: string): Promise<void> {
    const project = join(directory, 'project');
    await mkdir(join(project, 'scripts'), { recursive: true });
    const files = { 'compose.yaml': STACK, key, 'scripts/note': 'a file of the project' };
    for (const [name, text] of Object.entries(files)) await writeFile(join(project, name), text);
    await ruche('env set -p shop --generate DB_PASSWORD');
    await ruche(`deploy --yes -f ${project}/compose.yaml`);
    await rm(project, { recursive: true });
  }

  /** Runs the commands that a message ends with. */
  async function follow(message: string, pattern: RegExp): Promise<void> {
    const [, commands = ''] = pattern.exec(message) ?? expect.unreachable(message);
    for (const command of commands.split(' && ')) await ruche(`${command.replace(/^ruche /, '')} --yes`);
  }

  async function expectFirstStack(): Promise<void> {
    expect(await countRows()).toBe('1000');
    const wrongLogin = inside('PGPASSWORD=wrong psql -h 127.0.0.1 -U shop -d postgres -c ""');
    await expect(wrongLogin).rejects.toThrow('authentication failed');
    expect(await inside('cat /run/secrets/key /scripts/note')).toBe('firsta file of the project');
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-trash-'));
    swarm = await LabSwarm.up('stack-trash', { managers: 1, workers: 1, heartbeat: 'long' });
    await importPostgres(swarm.socketOf('node1'), 'postgres:15');
    await deploy('first');
    await inside(`
      psql -c "create role shop superuser login password '$PGPASSWORD'"
      psql -c 'create table orders as select generate_series(1, 1000)'
      sed -i '1i host all shop all scram-sha-256' "$(psql -Atc 'show hba_file')"
      psql -c 'select pg_reload_conf()'`);
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  test('returns with its rows, its password and its empty volume, by the command that the removal has printed', async () => {
    const output = await ruche('stack rm shop --volumes --yes');
    expect([await docker('secret ls -q'), await ruche('env ls -p shop -q')]).toEqual(['', '']);
    await follow(output, /To bring it back, run: (.*)/);
    await expectFirstStack();
    expect(await ruche('status')).toMatch(/healthy/i);
  });

  test('is not used by a new deployment, and returns after that one has been removed too', async () => {
    await ruche('stack rm shop --volumes --yes');
    await deploy('second');
    expect(await inside(`psql -Atc "select to_regclass('orders') is null"`)).toBe('t');
    const refusal = await ruche('restore shop --from-trash --yes').then(() => expect.unreachable(), String);
    await follow(refusal, /move it to the trash first: (.*)/);
    await expectFirstStack();
  });

  test('is gone after the purge that the removal has printed', async () => {
    await follow(await ruche('stack rm shop --volumes --yes'), /To free the space now, run: (.*)/);
    await expect(ruche('restore shop --from-trash')).rejects.toThrow(
      'the trash has no stack, volume, secret or config shop',
    );
  });

  test('shares its command with a removed secret', async () => {
    await writeFile(join(directory, 'token'), 'only copy');
    await ruche(`secret create token ${join(directory, 'token')}`);
    await ruche('secret rm token');
    await ruche('restore token --from-trash --dry-run');
    expect(await ruche('secret ls --quiet')).not.toContain('token');
    expect(await ruche('restore token --from-trash')).toContain('Restored the secret token');
    expect(await ruche('secret ls --quiet')).toContain('token');

    await writeFile(join(directory, 'token'), 'rotated');
    await ruche(`secret rotate token ${join(directory, 'token')}`);
    for (const name of ['token', 'token.v2']) await ruche(`secret rm ${name}`);
    await ruche('restore token --from-trash');
    expect(await ruche('secret ls --quiet')).toContain('token.v2');
  });

  test('returns with a volume that was removed after it, and asks first if that was purged', async () => {
    await deploy('third');
    await inside(`psql -c 'create table orders as select generate_series(1, 10)'`);
    await ruche('stack rm shop --yes');
    await ruche('volume rm shop_data --yes');
    await ruche('restore shop --from-trash');
    expect(await inside(`psql -Atc 'select count(*) from orders'`)).toBe('10');

    await ruche('stack rm shop --yes');
    await ruche('volume rm shop_data shop_uploads --yes');
    await ruche('volume rm --purge shop_data shop_uploads --yes');
    expect(await ruche('restore shop --from-trash --dry-run')).toContain('so the stack starts empty');
    await expect(ruche('restore shop --from-trash')).rejects.toThrow('--yes');
  });
});
