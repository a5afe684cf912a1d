import { join } from 'node:path';
import { parseConfiguration } from '../../src/daemon/configuration.ts';
import { succeed } from '../../test/support/command.ts';
import { installDebian13Programs } from '../../test/support/debian-13-programs.ts';
import { fetchRunc, writeRunc } from '../../tools/package/runc.ts';
import { HOST_PATH } from './hosts.ts';

/** The programs are linked to libraries in this directory, which comes first in the search path. */
const MOUNT_POINT = '/usr/local/sbin';

export interface TaskRuntime {
  readonly name: 'runc' | 'crun';
  /** Such as `crun 1.21`. */
  readonly description: string;
  /** Makes a command find the runtimes. It must run in a mount namespace of its own. */
  readonly prefix: readonly string[];
}

/**
 * Provides the runtimes that Ruche's package has on Debian 13: its own runc, and the distribution's crun.
 *
 * @param name The default is the one that Ruche chooses there.
 */
export async function installRuntimes(parent: string, name = defaultRuntime()): Promise<TaskRuntime> {
  const directory = join(parent, 'runtimes');
  writeRunc(await fetchRunc(process.arch === 'x64' ? 'amd64' : 'arm64'), directory, MOUNT_POINT);
  if (name === 'crun') await installDebian13Programs(directory, ['crun']);
  const prefix = ['sh', '-c', `mount --bind "$0" ${MOUNT_POINT} && exec "$@"`, directory];
  return { name, description: await describeRuntime(name, ['unshare', '--mount', ...prefix]), prefix };
}

/** Returns the name and the version of the runtime that a host finds. */
export async function describeRuntime(name: string, prefix: readonly string[] = []): Promise<string> {
  const output = await succeed('env', [`PATH=${HOST_PATH}`, ...prefix, name, '--version']);
  const version = /version (\d+(\.\d+)+)/.exec(output)?.[1];
  if (version === undefined) throw new Error(`${name} --version printed no version: ${output}`);
  return `${name} ${version}`;
}

function defaultRuntime(): TaskRuntime['name'] {
  return parseConfiguration('{}', 'the defaults').taskRuntime === 'runc' ? 'runc' : 'crun';
}
