// WordPress and MariaDB run on three servers, with the default settings and no health checks. Only `x-ruche` protects them, while this
// process uploads files, publishes posts, and records what they acknowledge. The tests build on each other.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupStatus, ClusterVolumes, VolumeOperationInfo } from '../../../src/contract/index.ts';
import { hostPaths, labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { trackFiles, writeProjectFile } from '../../support/compose/project-directory.ts';
import { importWordpressImages, type WordpressRelease, wordpressProject } from '../../support/compose/wordpress.ts';
import { SITE, uploadContent, WordpressAuthor, type Write } from '../../support/compose/wordpress-author.ts';
import { injectors } from '../../support/game-day/faults.ts';
import { labOk, unmountPool } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresMariadb } from '../../support/mariadb.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const SERVICES = ['blog_db', 'blog_wordpress', 'blog_nginx'];
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 3_000 };
/** The most that a failover may lose: a lag of 60 seconds, and the lease of 20. */
const FAILOVER_WINDOW_MS = 80_000;
/** The five minutes between snapshots, and some time to take one. */
const SNAPSHOT_WINDOW_MS = 360_000;
/** Prints the title and the file's URL of each row that the author has written. */
const LIST_ROWS = `SELECT post_title, IF(post_type = 'attachment', guid, post_content) FROM wp_posts
WHERE post_type IN ('attachment', 'post') AND post_title REGEXP '^(upload|post)[0-9]+$'`;

describe('WordPress with x-ruche', { ...requiresMariadb, ...requiresBtrfs, ...requiresRestic }, () => {
  const cleanup = new AsyncDisposableStack();
  let swarm: LabSwarm;
  let root: string;
  let author: WordpressAuthor;
  /** The server through which the author and the commands go. */
  let gateway = 'node1';
  /** The titles of the acknowledged writes that an earlier test has accounted for as lost. */
  const lostTitles = new Set<string>();
  const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf(gateway));
  const repository = () => `${root}/repository --password-file ${root}/password`;

  function sql(statement: string): Promise<string> {
    const script = 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD mariadb -u root --skip-column-names -e "$0" wordpress';
    return ruche('exec -n blog_db sh -c', [script, statement]);
  }

  /** Writes a release to the project, and returns the command that deploys it. */
  async function prepareRelease(release: WordpressRelease): Promise<string> {
    const project = join(root, 'blog');
    for (const [path, content] of Object.entries(wordpressProject(release))) writeProjectFile(project, path, content);
    await trackFiles(project);
    return `deploy -f ${project}/compose.yaml`;
  }

  async function expectSecondRelease(): Promise<void> {
    const page = await author.curl(`${SITE}/`, '--include');
    for (const text of ['x-nginx: 2', 'x-wordpress: 2', `${SITE}/wp-content/uploads/`]) expect(page).toContain(text);
  }

  /**
   * Waits until the site accepts writes, and checks that every row has its file, even if it was never acknowledged.
   * Returns the acknowledged writes that are newly missing, oldest first.
   */
  async function checkData(): Promise<Write[]> {
    await author.postAfter(Date.now());
    const expected = author.writes.filter(({ title }) => !lostTitles.has(title));
    const rows = (await sql(LIST_ROWS)).split('\n').map((line) => {
      const [title = '', url = ''] = line.split('\t');
      return { title, url };
    });
    const files = await author.download(rows.map(({ url }) => url));
    const withoutFile = rows.filter(({ title }, at) => files[at] !== uploadContent(title.replace('post', 'upload')));
    expect(withoutFile).toEqual([]);

    const titles = new Set(rows.map(({ title }) => title));
    const lost = expected.filter(({ title }) => !titles.has(title));
    for (const { title } of lost) lostTitles.add(title);
    return lost;
  }

  /** Like `checkData`, and expects that only writes that were in progress or made between two times are lost. */
  async function expectLossOnlyBetween(start: number, end: number): Promise<void> {
    const lost = await checkData();
    expect(lost.filter(({ sentAt, acknowledgedAt }) => acknowledgedAt < start || sentAt > end)).toEqual([]);
  }

  /** Waits until one standby has all writes so far, and the cluster is healthy. Returns the server with the data, and that standby. */
  async function waitUntilProtected(): Promise<{ primary: string; standby: string }> {
    const { acknowledgedAt } = await author.postAfter(Date.now());
    const findCopies = async () => {
      const { Volumes }: ClusterVolumes = JSON.parse((await tryRuche('volume ls --json --no-size')).stdout);
      const copied = Volumes.filter(({ Standby }) => Date.parse(Standby?.CopiedAt ?? '') > acknowledgedAt);
      return copied.length === SERVICES.length && copied;
    };
    const volumes = await waitFor('the volume of each service has a new copy', findCopies, OPERATION_TIMEOUT_MS);
    const places = volumes.map(({ Hostname, Standby }) => ({ primary: Hostname, standby: Standby?.Hostname ?? '' }));
    const [place = expect.unreachable()] = places;
    expect(places).toEqual(SERVICES.map(() => place));
    await expect.poll(() => tryRuche('status'), POLL).toMatchObject({ status: 0 });
    return place;
  }

  /** Breaks the server with the data, and expects its standby to take over. `inject` returns the function that repairs the server. */
  async function expectFailover(inject: (host: string) => Promise<() => Promise<unknown>>): Promise<void> {
    const { primary, standby } = await waitUntilProtected();
    gateway = standby;
    await author.postAfter(Date.now());
    const failedAt = Date.now();
    const repair = await inject(primary);
    try {
      const lastOperation = async (): Promise<VolumeOperationInfo | undefined> =>
        JSON.parse((await tryRuche('volume history --json')).stdout || '[]').at(-1);
      const promotion = { Kind: 'standby', Source: primary, Target: standby, WritesMissingSince: expect.any(String) };
      await expect.poll(lastOperation, POLL).toMatchObject(promotion);
      const promotedAt = Date.now();
      const reportedAt = Date.parse((await lastOperation())?.WritesMissingSince ?? '');
      expect(reportedAt).toBeGreaterThan(failedAt - FAILOVER_WINDOW_MS);
      await expectLossOnlyBetween(reportedAt, promotedAt);
      for (const service of SERVICES) expect((await runningTask(service)).node).toBe(standby);
    } finally {
      await repair();
    }
    await swarm.waitUntilRejoined(primary);
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-wordpress-'));
    cleanup.defer(() => rmSync(root, { recursive: true }));
    swarm = await LabSwarm.up(`wordpress-${process.pid}`, { managers: 3, workers: 0 }, '--separate-images');
    cleanup.defer(() => swarm.down());
    await importWordpressImages(swarm.socketOf(gateway));
    await createFastRepository(join(root, 'repository'), writeProjectFile(root, 'password', 'sesame'));
    await ruche('backup repository set', repository());
    await ruche('ingress enable');
    await ruche(await prepareRelease(1));

    author = new WordpressAuthor(root, await ruche('ingress ca'), () => labHostAddress(swarm.lab, { name: gateway }));
    await author.install();
    const finished = new AbortController();
    const writing = author.keepWriting(finished.signal);
    cleanup.defer(() => writing);
    cleanup.defer(() => finished.abort());
  });
  afterAll(() => cleanup.disposeAsync());

  test('loses no write in an update of all services', async () => {
    await author.postAfter(Date.now());
    await ruche(await prepareRelease(2));
    expect(await checkData()).toEqual([]);
    await expectSecondRelease();
  });

  test('continues by itself after a power failure', async () => {
    await expectFailover((host) => injectors['power failure'](swarm, host));
  });

  test('continues by itself after a disk has failed', async () => {
    await expectFailover(async (name) => {
      const { state } = hostPaths(swarm.lab, { name });
      const poolFile = join(state, 'pool.img');
      // The loop device reports an I/O error for each write to an immutable file.
      await succeed('chattr', ['+i', poolFile]);
      return async () => {
        await succeed('chattr', ['-i', poolFile]);
        await labOk(['kill', '--lab', swarm.lab.name, name]);
        await unmountPool(state);
        await swarm.start(name);
      };
    });
  });

  test('recovers from a release that drops a table, with the one command that the release names', async () => {
    await waitUntilProtected();
    const deploy = await prepareRelease(3);
    const releasedAt = Date.now();
    const { status, stdout, stderr } = await tryRuche(deploy);
    expect(status, stdout + stderr).toBe(1);
    expect(await sql("SHOW TABLES LIKE 'wp_options'")).toBe('');

    const [, command = ''] =
      /run "ruche (rollback [^"]+)"/.exec(stdout + stderr) ?? expect.unreachable(stdout + stderr);
    const restoredAt = Date.now();
    await ruche(`${command} --yes`);
    await expectLossOnlyBetween(releasedAt, restoredAt);
    await expectSecondRelease();
  });

  test('recovers from a wrong DELETE with one command', async () => {
    const { acknowledgedAt: mistakeAt } = await author.postAfter(Date.now());
    await sql('DELETE FROM wp_posts');
    await author.postAfter(Date.now());

    const output = await ruche(`-p blog restore --at ${new Date(mistakeAt).toISOString()} --yes`);
    const restoredAt = Date.now();
    expect(output).toMatch(/Restored volumes blog_db, blog_html-\w+, blog_nginx-\w+ on/);
    const reportedAt = Date.parse(/This discards the writes since (\S+)\./.exec(output)?.[1] ?? '');
    expect(reportedAt).toBeGreaterThan(mistakeAt - SNAPSHOT_WINDOW_MS);
    await expectLossOnlyBetween(reportedAt, restoredAt);
    await expectSecondRelease();
  });

  test('loses no write in "stack rm --volumes", after the command that the removal names', async () => {
    const output = await ruche('stack rm blog --volumes --yes');
    const [, command = ''] = /To bring it back, run: ruche (.*)/.exec(output) ?? expect.unreachable(output);
    await ruche(command);
    expect(await checkData()).toEqual([]);
    await expectSecondRelease();
  });

  test('recovers from the loss of all servers and of the project with one command', async () => {
    const savedSince = Date.now();
    await waitUntilProtected();
    // Only the automatic backups count. That of the cluster state follows each deployment.
    const deployedAt = Date.parse(JSON.parse(await ruche('stack history blog --json')).History.at(-1).EndedAt);
    const listSaved = async () => {
      const statuses: BackupStatus[] = JSON.parse(await ruche('backup ls --json'));
      const isRecent = ({ ServiceID, SucceededAt = '' }: BackupStatus) =>
        Date.parse(SucceededAt) >= (ServiceID === undefined ? deployedAt : savedSince);
      return statuses.filter(isRecent).map(({ Name }) => Name);
    };
    await expect.poll(listSaved, POLL).toEqual(expect.arrayContaining([...SERVICES, 'the cluster state']));

    await labOk(['wipe', '--lab', swarm.lab.name, '--yes', ...swarm.hosts]);
    const lostAt = Date.now();
    await swarm.start(...swarm.hosts);
    rmSync(join(root, 'blog'), { recursive: true });
    await ruche(`cluster restore ${repository()} --lab ${swarm.lab.name} --no-rehearsal --yes`);
    await expectLossOnlyBetween(savedSince, lostAt);
    await expectSecondRelease();
    await waitUntilProtected();
  });
});
