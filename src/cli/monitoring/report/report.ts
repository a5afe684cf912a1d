/** Implements `ruche doctor --report`. It is needed when things are broken, so no part depends on another. */
import { writeFile } from 'node:fs/promises';
import { release } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { formatTimestamp, messageOf } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import type { Finding } from '../../../diagnostics/index.ts';
import { BARE_HEADER, END_OF_ARCHIVE, encodeHeader, padding } from '../../../images/tar/index.ts';
import type { Service } from '../../../model/index.ts';
import { execOutput, readIfExists } from '../../../os/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { PROBLEM_STATUS } from '../../shared/exit-status.ts';
import { print, printNote } from '../../shared/output.ts';
import { version } from '../../shared/version.ts';
import { monitoringCliError } from '../errors.ts';
import { createRedactor } from './redact.ts';

const DEADLINE = { timeoutMs: 20_000 };
const MAX_LOG_LINES = 5_000;
const MAX_LOG_BYTES = 64 * 2 ** 20;
const MAX_HISTORY_ENTRIES = 500;

export interface ReportFlags extends ConnectionOptions {
  /** The file with the daemon's standard error, if the journal does not have it. */
  readonly daemonLog?: string;
}

/** Writes a new archive to the working directory, and prints its name. The exit status is 2 if a part is missing. */
export async function writeReport(flags: ReportFlags, checkHost: () => Promise<readonly Finding[]>): Promise<void> {
  printNote('Collecting the report.');
  const parts: Record<string, unknown> = {};
  const missing: Record<string, string> = {};
  const daemon = resolveDaemon(flags);
  const query = { limit: String(MAX_HISTORY_ENTRIES) };
  const sources: Record<string, () => Promise<unknown>> = {
    versions: localVersions,
    doctor: checkHost,
    'daemon-version': async () => fetchApi(await daemon, '/version', DEADLINE),
    status: async () => fetchApi(await daemon, v1('GET /status'), DEADLINE),
    history: async () => fetchApi(await daemon, v1('GET /history', { query }), DEADLINE),
    'daemon-log': () => readDaemonLog(flags),
  };
  const collecting = Object.entries(sources).map(async ([part, read]) => {
    try {
      parts[part] = await read();
    } catch (error) {
      missing[part] = messageOf(error);
    }
  });
  const variables = await daemon.then(variablesOf).catch(() => {
    printNote(
      'Warning: the services are unavailable, so messages were not searched for the values of their variables.',
    );
    return [];
  });
  await Promise.all(collecting);

  const redact = createRedactor(variables);
  const name = `ruche-report-${formatTimestamp(Date.now()).replaceAll(/[-:]/g, '')}`;
  const files = Object.entries({ ...parts, missing }).map(([part, value]) =>
    packJson(`${name}/${part}.json`, redact(value)),
  );
  const archive = gzipSync(Buffer.concat([...files, END_OF_ARCHIVE]));
  await writeFile(join(process.cwd(), `${name}.tar.gz`), archive, { flag: 'wx', mode: 0o600 });

  for (const [part, reason] of Object.entries(missing)) printNote(`Warning: the report lacks ${part}.json: ${reason}`);
  printNote('The report has names, addresses and error messages. Read it before you share it.');
  print(`${name}.tar.gz`);
  if (Object.keys(missing).length > 0) process.exitCode = PROBLEM_STATUS;
}

async function localVersions(): Promise<object> {
  const osRelease = String((await readIfExists('/etc/os-release')) ?? '');
  const distribution = /^PRETTY_NAME="?([^"\n]*)/m.exec(osRelease)?.[1];
  return { ruche: version, nodejs: process.versions.node, kernel: release(), architecture: process.arch, distribution };
}

async function variablesOf(daemon: DaemonAddress): Promise<string[]> {
  const services = await fetchApi<Service[]>(daemon, '/services', DEADLINE);
  const specs = services.flatMap(({ Spec, PreviousSpec }) => [Spec, PreviousSpec]);
  return specs.flatMap((spec) => spec?.TaskTemplate?.ContainerSpec?.Env ?? []);
}

async function readDaemonLog({ daemonLog }: ReportFlags): Promise<unknown[]> {
  const limit = `-n${MAX_LOG_LINES}`;
  // The unit's entries from other transports can be the logs of containers.
  const journal = ['--quiet', '--output=cat', limit, '_SYSTEMD_UNIT=ruche.service', '_TRANSPORT=stdout'];
  const [program, args] = daemonLog === undefined ? ['journalctl', journal] : ['tail', [limit, '--', daemonLog]];
  const text = await execOutput(program, args, { ...DEADLINE, maxOutputBytes: MAX_LOG_BYTES }).catch(
    (error: unknown) => {
      throw monitoringCliError('report-log-unavailable', { reason: messageOf(error) });
    },
  );
  if (text.trim() === '') throw monitoringCliError('report-log-unavailable', { reason: 'the log is empty' });
  return text.trimEnd().split('\n').map(parseLogLine);
}

function parseLogLine(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return line; // Node.js reports a crash as plain text.
  }
}

function packJson(name: string, value: unknown): Buffer {
  const content = Buffer.from(`${JSON.stringify(value, undefined, 2)}\n`);
  const modifiedAt = String(Math.floor(Date.now() / 1_000));
  const header = encodeHeader({ ...BARE_HEADER, name, mode: 0o600, modifiedAt, sizeBytes: content.length });
  return Buffer.concat([header, content, padding(content.length)]);
}
