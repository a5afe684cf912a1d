import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { succeed } from '../command.ts';

/** A command that waits, and exits as soon as it is stopped. */
export const IDLE = 'trap "exit 0" TERM; sleep 9999 & wait';

/** Writes a file of a project, with its parents, and returns its path. `owner` is both the user and the group. */
export function writeProjectFile(project: string, path: string, content: string, mode = 0o644, owner = 0): string {
  const file = join(project, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, content);
  chownSync(file, owner, owner);
  chmodSync(file, mode);
  return file;
}

/** Makes Git track all files of a project that it does not ignore. */
export async function trackFiles(project: string): Promise<void> {
  for (const command of ['init', 'add']) await succeed('git', ['-C', project, command, '.']);
}

/** Runs a script in the only container with a label, such as `com.docker.compose.service=web`, and returns its output. */
export async function runInContainer(socket: string, label: string, script: string): Promise<string> {
  const docker = (...args: string[]) => succeed('docker', ['-H', `unix://${socket}`, ...args]);
  return await docker('exec', await docker('ps', '-q', '--filter', `label=${label}`), 'sh', '-ec', script);
}

export function runInTask(socket: string, service: string, script: string): Promise<string> {
  return runInContainer(socket, `com.docker.swarm.service.name=${service}`, script);
}
