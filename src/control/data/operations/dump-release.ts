/** Decides whether a server can load a dump, given the release that has written it. */
import {
  compareReleases,
  type DatabaseServer,
  databaseOf,
  formatServer,
  labelValue,
  nameOf,
  releaseOf,
  type Service,
} from '../../../model/index.ts';
import { impossible } from './errors.ts';

/** The settings and the roles of PostgreSQL precede its version. */
const MAX_HEAD_BYTES = 8 * 1_024 * 1_024;
const MAX_LINE_CHARACTERS = 300;
/** The comments of `pg_dump`, of `mysql.sh` and of `mysqldump`, in that order. */
const VERSION_LINE =
  /^-- (?:Dumped from database version (.{1,200})|(?:All databases of |Server version\t)(.{1,200}))\n/m;

function findWriter(text: string): DatabaseServer | undefined {
  const [, ofPostgres, ofMysql] = VERSION_LINE.exec(text) ?? [];
  if (ofPostgres !== undefined) return releaseOf('PostgreSQL', ofPostgres);
  return ofMysql === undefined ? undefined : releaseOf(ofMysql.includes('MariaDB') ? 'MariaDB' : 'MySQL', ofMysql);
}

/**
 * Passes a dump on, unless its first lines show that the built-in command of a service cannot load it. The dump of a
 * later release has statements, collations and columns of the grant tables that an earlier one does not know.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export async function* requireLoadableDump(
  loader: Service | undefined,
  dump: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  let unreadBytes = MAX_HEAD_BYTES;
  let text = '';
  for await (const chunk of dump) {
    if (loader !== undefined && unreadBytes > 0) {
      // The line can span two chunks.
      text = text.slice(-MAX_LINE_CHARACTERS) + Buffer.from(chunk).toString('latin1');
      const writer = findWriter(text);
      if (writer !== undefined) checkWriter(loader, writer);
      unreadBytes = writer === undefined ? unreadBytes - chunk.length : 0;
    }
    yield chunk;
  }
}

function checkWriter(loader: Service, writer: DatabaseServer): void {
  const server = databaseOf(loader.Spec);
  // The service's own command may convert the dump.
  if (server === undefined || labelValue(loader.Spec, 'ruche.backup.restore-command') !== undefined) return;
  if (server.name === writer.name && compareReleases(server, writer) >= 0) return;
  throw impossible(
    `${nameOf('service', loader)} runs ${formatServer(server)}, which cannot load this dump of ${formatServer(writer)}; deploy that release or a later one first, or save the dump to a file with --output`,
  );
}
