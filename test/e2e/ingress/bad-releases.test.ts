// Releases the usual mistakes to a site with Gunicorn and PostgreSQL, while visitors read and write.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { requiresBtrfs } from '../../support/backups.ts';
import { run } from '../../support/command.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { importGunicorn } from '../../support/gunicorn.ts';
import { send, statusOf } from '../../support/ingress/client.ts';
import { INSTALL_TIMEOUT_MS, requiresMmdebstrap } from '../../support/ingress/debian-haproxy.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { type Visit, visitDuring } from '../../support/ingress/note-visitors.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { soakOnly } from '../../support/skip.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

/** Each field is a line of code or a setting. The defaults give a release that works. */
interface Release {
  readonly onLoad?: string;
  readonly onRequest?: string;
  readonly migration?: string;
  readonly options?: readonly string[];
}

interface Shape {
  readonly stack: string;
  readonly hasVolume: boolean;
  readonly hasProbe: boolean;
  readonly hasSnapshots?: true;
}

/** A POST stores its query as a row, and as a file if there is a volume. `/notes` lists those that are complete. */
const application = ({ onLoad = '', onRequest = '' }: Release) => `import os, sys, time, psycopg2
STARTED = time.time()
${onLoad}
def app(environ, respond):
    note, uploads = environ['QUERY_STRING'], os.environ.get('UPLOADS')
    ${onRequest}
    connection = psycopg2.connect(host='db', user='postgres', password='secret')
    with connection, connection.cursor() as cursor:
        if environ['REQUEST_METHOD'] == 'POST':
            if uploads: open(f'{uploads}/{note}', 'w').close()
            cursor.execute('insert into notes values (%s)', [note])
        cursor.execute('select * from notes' if environ['PATH_INFO'] == '/notes' else 'select * from notes limit 0')
        notes = [row[0] for row in cursor if not uploads or os.path.exists(f'{uploads}/{row[0]}')]
    connection.close()
    respond('200 OK', [])
    return ['\\n'.join(notes).encode()]
`;

const migrationScript = ({ migration = 'create table if not exists notes (note text)' }: Release) => `import psycopg2
with psycopg2.connect(host='db', user='postgres', password='secret') as connection:
    connection.cursor().execute('${migration}')
`;

function composeFile({ stack, hasVolume, hasProbe, hasSnapshots }: Shape) {
  const labels = {
    'ruche.http.host': `${stack}.test`,
    'ruche.http.port': '8000',
    'ruche.http.tls': 'off',
    ...(hasProbe && { 'ruche.probe.readiness': 'http://:8000/' }),
  };
  const db = {
    image: 'postgres:15',
    environment: { POSTGRES_PASSWORD: 'secret' },
    volumes: ['rows:/var/lib/postgresql/data'],
  };
  const migrate = { build: '.', command: ['python3', 'migrate.py'], depends_on: ['db'] };
  const web = {
    build: '.',
    labels,
    depends_on: { migrate: { condition: 'service_completed_successfully' } },
    ...(hasVolume && { volumes: ['uploads:/uploads'], environment: { UPLOADS: '/uploads' } }),
  };
  const volumes = { rows: {}, ...(hasVolume && { uploads: {} }) };
  return {
    name: stack,
    ...(hasSnapshots && { 'x-ruche': { snapshots: '24h' } }),
    services: { db, migrate, web },
    volumes,
  };
}

/** Silence may be a slow start, so these two wait for the timeout. */
const SHORT_TIMEOUT = ['--timeout', '10s'];
const MISTAKES: ReadonlyArray<readonly [name: string, release: Release, cause: RegExp, flags?: readonly string[]]> = [
  ['a crash before listening', { onLoad: 'import missing', options: ['--preload'] }, /No module named 'missing'/],
  // If both workers fail together, the master's own stack trace fills the last lines of the log.
  ['a crash after listening', { onLoad: 'time.sleep(1); import missing' }, /Worker failed to boot/],
  ['a steady 500', { onRequest: "os.environ['MISSING']" }, /HTTP status 500/],
  ['a hang', { onLoad: 'time.sleep(999)', options: ['--graceful-timeout=1'] }, /no (HTTP )?response/, SHORT_TIMEOUT],
  ['a failing migration', { migration: 'alter table missing add x int' }, /relation "missing" does not exist/],
  ['a wrong port', { options: ['--bind=:8001'] }, /connection refused on port 8000/, SHORT_TIMEOUT],
];

const requirements = { ...requiresMmdebstrap, ...requiresPostgres, timeout: 3 * TEST_TIMEOUT_MS };

describe('bad releases', requirements, () => {
  let swarm: LabSwarm;
  let cluster: FloatingCluster;
  let directory: string;
  let version = 0;

  const siteOf = ({ stack }: Shape) => ({ name: `${stack}.test`, host: cluster.addressOf('node1') });

  async function deploy(shape: Shape, release: Release, flags: readonly string[] = []) {
    const { options = [] } = release;
    const bind = options.some((option) => option.startsWith('--bind')) ? [] : ['--bind=:8000'];
    const command = JSON.stringify(['gunicorn', '--workers=2', ...bind, ...options, 'app:app']);
    const files = {
      'compose.yaml': JSON.stringify(composeFile(shape)),
      Dockerfile: `FROM gunicorn:1\nWORKDIR /uploads\nWORKDIR /app\nCOPY *.py .\nCMD ${command}\n`,
      'app.py': `${application(release)}# ${++version}\n`,
      'migrate.py': migrationScript(release),
    };
    for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text);
    const line = ['deploy', '-f', join(directory, 'compose.yaml'), '--pull', 'never', '--yes', ...flags];
    const args = ['dist/ruche.mjs', ...line, '--socket', swarm.socketOf('node1')];
    const { status, stdout, stderr } = await run(process.execPath, args, { timeoutMs: 2 * TEST_TIMEOUT_MS });
    return { status, output: stderr + stdout, lastLine: stdout.trimEnd().split('\n').at(-1) };
  }

  async function deployUnderTraffic(...args: Parameters<typeof deploy>) {
    const site = siteOf(args[0]);
    const visitor = ({ method, note }: Pick<Visit, 'method' | 'note'>) =>
      statusOf({ ...site, method, path: `/?${note}`, signal: AbortSignal.timeout(TEST_TIMEOUT_MS) });
    const deployment = Promise.withResolvers<Awaited<ReturnType<typeof deploy>>>();
    const visits = await visitDuring([site.name], visitor, () => deploy(...args).then(deployment.resolve));
    return { ...(await deployment.promise), visits, failed: visits.filter(({ status }) => status !== 200) };
  }

  async function lostWrites(shape: Shape, visits: readonly Visit[]): Promise<Visit[]> {
    const stored = (await send({ ...siteOf(shape), path: '/notes' })).body.split('\n');
    return visits.filter(({ method, status, note }) => method === 'POST' && status === 200 && !stored.includes(note));
  }

  async function withStack(shape: Shape, body: () => Promise<void>): Promise<void> {
    const first = await deploy(shape, {});
    expect(first.status, first.output).toBe(0);
    await body().finally(() => cluster.ruche(`stack rm ${shape.stack} --yes`));
  }

  async function expectRollback(shape: Shape, [name, release, cause, flags]: (typeof MISTAKES)[number]) {
    const { status, output, lastLine, visits, failed } = await deployUnderTraffic(shape, release, flags);
    const failingMs = failed.length === 0 ? 0 : (failed.at(-1)?.endedAt ?? 0) - (failed[0]?.endedAt ?? 0);
    console.log(`${shape.stack}, ${name}: ${failed.length} requests failed within ${failingMs} ms`);
    const context = `${name}:\n${output}`;
    expect(status, context).toBe(1);
    expect(output, context).toMatch(cause);
    expect(lastLine, context).toMatch(/^The stack is back at revision 1\..* ruche deploy$/);
    expect(await lostWrites(shape, visits), context).toEqual([]);
    // Without a probe, a task that stops first gets the traffic as soon as it responds.
    const getsTraffic = name === 'a steady 500' && shape.hasVolume && !shape.hasProbe;
    if (getsTraffic) expect(output, context).toMatch(/Visitors of \S+ get errors: .*HTTP status 500/);
    expect(
      failed.filter((visit) => !getsTraffic || visit.status !== 500),
      context,
    ).toEqual([]);
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-bad-releases-'));
    swarm = await LabSwarm.up(`bad-releases-${process.pid}`, { managers: 1, workers: 0, heartbeat: 'long' });
    cluster = new FloatingCluster(swarm);
    await cluster.ruche('ingress enable');
    await importGunicorn(swarm.socketOf('node1'));
    await importOfficialPostgres(swarm.socketOf('node1'), 15);
  }, INSTALL_TIMEOUT_MS);
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true });
  });

  const SHAPES: readonly Shape[] = [
    { stack: 'plain', hasVolume: false, hasProbe: false },
    { stack: 'probe', hasVolume: false, hasProbe: true },
    { stack: 'volume', hasVolume: true, hasProbe: false },
    { stack: 'volume-probe', hasVolume: true, hasProbe: true },
    { stack: 'snapshots', hasVolume: true, hasProbe: false, hasSnapshots: true },
  ];
  for (const shape of SHAPES)
    test(
      `of the stack ${shape.stack} undo themselves, and lose no write`,
      shape.hasSnapshots ? requiresBtrfs : {},
      () =>
        withStack(shape, async () => {
          for (const mistake of MISTAKES) await expectRollback(shape, mistake);
          const good = await deployUnderTraffic(shape, {});
          expect([good.status, good.failed], good.output).toEqual([0, []]);
          const next = await deploy(shape, {});
          // A busy machine makes a step last long enough to be reported.
          const isSlowStep = (line: string) => /^\[.* (0\/1|waiting|Visitors of|Its last|To roll back)/.test(line);
          const lines = next.output
            .trimEnd()
            .split('\n')
            .filter((line) => !isSlowStep(line));
          expect(lines.length, next.output).toBeLessThanOrEqual(15);
        }),
    );

  test('stay if they have changed a volume, and name the rollback of the code', async () => {
    const shape = { stack: 'changed', hasVolume: true, hasProbe: false };
    await withStack(shape, async () => {
      const onRequest = "assert environ['REQUEST_METHOD'] == 'POST'";
      const { status, output, lastLine, visits } = await deployUnderTraffic(shape, { onRequest });
      expect(output).toContain('not rolled back, because the release has changed volume changed_uploads');
      expect([status, lastLine]).toEqual([
        1,
        'Deploy a fix, or roll back only the code with "ruche rollback changed 1".',
      ]);
      expect(await cluster.ruche('rollback changed 1 --yes')).toMatchObject({ status: 0 });
      expect(await lostWrites(shape, visits)).toEqual([]);
    });
  });

  test('do not claim that the site is back if their migration has broken the older code', async () => {
    const shape = { stack: 'migrated', hasVolume: false, hasProbe: false };
    await withStack(shape, async () => {
      const broken = { onLoad: 'import missing', migration: 'drop table notes' };
      const { status, output, lastLine } = await deploy(shape, broken);
      expect(output).toMatch(/The rollback failed: migrated_web: .*HTTP status 500/);
      expect([status, lastLine]).toEqual([1, expect.stringMatching(/^The code of revision 1 runs.* Deploy a fix\.$/)]);
      const fix = await deploy(shape, {});
      expect(fix.status, fix.output).toBe(0);
    });
  });

  for (const hasProbe of [false, true])
    test(`exclude a start of two minutes with status 503 (probe: ${hasProbe})`, soakOnly, async () => {
      const shape = { stack: `slow-${hasProbe}`, hasVolume: true, hasProbe };
      await withStack(shape, async () => {
        const onRequest = "if time.time() < STARTED + 120: respond('503 Starting', []); return []";
        const { status, output } = await deploy(shape, { onRequest });
        expect(status, output).toBe(0);
      });
    });
});
