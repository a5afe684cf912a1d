import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { BackupSnapshot } from '../../src/model/index.ts';
import { run, succeed, waitFor } from './command.ts';
import { installFromConda } from './conda.ts';
import type { LabSwarm } from './lab-swarm.ts';
import { skipUnless } from './skip.ts';
import { OPERATION_TIMEOUT_MS } from './timing.ts';

export const hasRestic = existsSync('/usr/bin/restic');
export const requiresRestic = skipUnless(hasRestic, "requires Debian's restic package");
export const requiresBtrfs = skipUnless(existsSync('/usr/bin/btrfs'), 'btrfs-progs is not installed');

/** Returns functions that run the ruche and docker commands against a host. A string is split at spaces, and an array is not. */
export function commandsOn(socket: () => string) {
  type Words = ReadonlyArray<string | readonly string[]>;
  const split = (words: Words) => words.flatMap((part) => (typeof part === 'string' ? part.split(' ') : part));
  const options = (input?: string) => ({
    env: { DOCKER_HOST: `unix://${socket()}` },
    timeoutMs: OPERATION_TIMEOUT_MS,
    ...(input !== undefined && { input }),
  });
  const rucheWithInput = (input: string | undefined, ...words: Words) =>
    succeed(process.execPath, ['dist/ruche.mjs', ...split(words)], options(input));
  const ruche = (...words: Words) => rucheWithInput(undefined, ...words);
  const docker = (...words: Words) => succeed('docker', split(words), options());
  return {
    ruche,
    rucheWithInput,
    docker,
    tryRuche: (...words: Words) => run(process.execPath, ['dist/ruche.mjs', ...split(words)], options()),
    snapshots: async (name: string) => JSON.parse(await ruche(`volume snapshot ls ${name} --json`)) as BackupSnapshot[],
    /** Waits until a service's one task runs, and is not `previous`. */
    runningTask: (service: string, previous?: string) =>
      waitFor(
        `${service} is running`,
        async () => {
          const format = ['{{.ID}} {{.Node}} {{.CurrentState}}'];
          const line = await docker(`service ps ${service} --no-trunc --filter desired-state=running --format`, format);
          const [id = '', node = '', state] = line.split(' ');
          return state === 'Running' && id !== previous ? { id, node } : undefined;
        },
        OPERATION_TIMEOUT_MS,
      ),
  };
}

/** Fills a directory with everything that a copy could lose, and with names and links that aim at the host. */
export const FILL_VOLUME = `cd "$1"; mkdir -p dir/empty; echo one > dir/file; head -c 3000000 /dev/urandom > random
chown 1234:5678 dir/file; chmod 4751 dir/file; ln dir/file hard; ln -s "$2" link; ln -s ../../../.. up; mkfifo fifo
truncate -s 32M sparse; echo end >> sparse; touch -d 2001-02-03 random; chown 70:71 .; chmod 750 .
touch -- '--checkpoint-action=exec=touch x' "$(printf 'new\\nline\\377')"
setfattr -n user.note -v 0x610062 dir/file; setfattr -n security.capability -v 0x0100000200040000000000000000000000000000 random`;
export const DESCRIBE_VOLUME = `cd "$1"; find . -printf '%p %y %m %U:%G %n %T@ %l\\n' | sort | cat -v; cksum dir/file random; stat -c %s sparse
test $(stat -c %b sparse) -lt 1000
getfattr -e hex -n user.note dir/file; getfattr -e hex -n security.capability random`;

export const S3 = { endpoint: 'http://127.0.0.1:9000', accessKey: 'ruche', secretKey: 's3-secret-key' };

/** Serves a directory with rclone's S3 server, on the loopback interface of a host. The other hosts cannot reach it. */
export function serveS3(swarm: LabSwarm, host: string, directory: string): Promise<() => Promise<void>> {
  return serveS3At(swarm.nsenterPrefix(host), '127.0.0.1:9000', directory);
}

/** Like `serveS3`, at an address of the network namespace that the command `prefix` enters. */
export async function serveS3At(
  prefix: readonly string[],
  address: string,
  directory: string,
): Promise<() => Promise<void>> {
  // The rclone of Debian 12 has no S3 server.
  const rclone = join(await installFromConda('rclone'), 'bin/rclone');
  const options = ['--config=', `--addr=${address}`, `--auth-key=${S3.accessKey},${S3.secretKey}`];
  const command = [...prefix, rclone, 'serve', 's3', ...options, directory];
  const child = spawn('setpriv', ['--pdeathsig=KILL', ...command], { stdio: ['ignore', 'ignore', 'pipe'] });
  const closed = once(child, 'close');
  let log = '';
  child.stderr.on('data', (chunk) => (log += chunk));
  await waitFor('the S3 server listens', async () => log.includes(address), 60_000);
  return async () => {
    child.kill('SIGKILL');
    await closed;
  };
}

/** Returns the sh blocks of a section of the guide to disaster recovery, as scripts that run the built `ruche` and answer its prompts. */
export function recoveryScripts(heading: string): string[] {
  const sections = readFileSync('docs/guides/disaster-recovery.md', 'utf8').split('\n## ');
  const section = sections.find((text) => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`the guide has no section "${heading}"`);
  const preamble = `ruche() { '${process.execPath}' '${resolve('dist/ruche.mjs')}' "$@"; }\n`;
  return Array.from(
    section.matchAll(/```sh\n(.*?)\n```/gs),
    ([, script = '']) =>
      preamble + script.replaceAll(/\\\n +/g, '').replaceAll(/cluster restore|node replace/g, '$& --yes'),
  );
}
