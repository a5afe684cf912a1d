/** Builds the files of the image `explorer`. */
import { cp, mkdir, mkdtemp, readFile, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rootArchive } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';

const LINKS = ['bin/web', 'bin/redis-server', 'bin/migrate', 'www/cgi-bin/rows', 'www/cgi-bin/index.cgi'];
const PSQL = '/usr/lib/postgresql/15/bin/psql';

/** Returns a tar archive with BusyBox and the application, and with `hasPsql` also with PostgreSQL's client. */
export async function applicationArchive(hasPsql: boolean): Promise<Buffer> {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-explorer-image-'));
  try {
    const root = join(directory, 'root');
    await mkdir(join(root, 'www/cgi-bin'), { recursive: true });
    await succeed('tar', ['-C', root, '-x'], { input: await rootArchive() });
    await cp(join(import.meta.dirname, 'application.sh'), join(root, 'bin/application.sh'));
    for (const link of LINKS) await symlink('/bin/application.sh', join(root, link));
    if (hasPsql) {
      const libraries = (await succeed('ldd', [PSQL])).match(/\/\S+(?= \(0x)/g) ?? [];
      for (const path of libraries) await cp(path, join(root, path), { dereference: true });
      await cp(PSQL, join(root, 'bin/psql'));
    }
    await succeed('tar', ['-C', root, '-cf', join(directory, 'root.tar'), '.']);
    return await readFile(join(directory, 'root.tar'));
  } finally {
    await rm(directory, { recursive: true });
  }
}
