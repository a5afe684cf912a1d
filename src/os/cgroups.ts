import { type Dirent, readdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { errorCode, killNow } from './processes.ts';

const CGROUPS = '/sys/fs/cgroup';
/** Killed processes are not children of this process, so their exit is detected by polling. */
const POLL_MS = 10;
const MAX_ATTEMPTS = 1_000;

/**
 * Kills the processes that `find` returns, in that order, until it returns none. Resolves to false after about 10 s.
 *
 * @param cgroups The names of the top-level cgroups that may have paused containers. With cgroup v1, a frozen process does not exit
 *   until it is thawed. That happens after the signal, so that it runs no more code.
 */
export async function tryKillAll(
  find: () => readonly number[] | Promise<readonly number[]>,
  cgroups: readonly string[],
): Promise<boolean> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const found = await find();
    if (found.length === 0) return true;
    for (const pid of found) killNow(pid);
    for (const directory of findCgroups(cgroups)) thawCgroupTree(directory);
    await delay(POLL_MS);
  }
  return false;
}

/** Returns the PIDs of the processes in the top-level cgroups with these names, and in their descendants. */
export function pidsInCgroups(names: readonly string[]): number[] {
  return findCgroups(names).flatMap(pidsInCgroupTree);
}

/** Removes the top-level cgroups with these names. Resolves to false if one is still in use after about 10 s. */
export async function tryRemoveCgroups(names: readonly string[]): Promise<boolean> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const remaining = findCgroups(names);
    if (remaining.length === 0) return true;
    if (attempt > 0) await delay(POLL_MS);
    for (const directory of remaining) removeCgroup(directory);
  }
  return false;
}

/** Runs an operation on a process or cgroup. Returns `undefined` if it no longer exists. */
export function ignoreMissing<T>(operation: () => T, extraIgnoredCodes: readonly string[] = []): T | undefined {
  try {
    return operation();
  } catch (error) {
    if (['ENOENT', 'ESRCH', 'ENODEV', ...extraIgnoredCodes].includes(String(errorCode(error)))) return undefined;
    throw error;
  }
}

function pidsInCgroupTree(directory: string): number[] {
  const text = ignoreMissing(() => readFileSync(join(directory, 'cgroup.procs'), 'utf8')) ?? '';
  const own = text
    .split('\n')
    .map(Number)
    .filter((pid) => pid > 0);
  return [...own, ...subdirectories(directory).flatMap(pidsInCgroupTree)];
}

function thawCgroupTree(directory: string): void {
  // Only the freezer hierarchy of cgroup v1 has this file.
  ignoreMissing(() => writeFileSync(join(directory, 'freezer.state'), 'THAWED', { flag: 'r+' }));
  for (const child of subdirectories(directory)) thawCgroupTree(child);
}

/** Ignores EBUSY, because a killed process may remain in its cgroup briefly. */
function removeCgroup(directory: string): void {
  for (const child of subdirectories(directory)) removeCgroup(child);
  ignoreMissing(() => rmdirSync(directory), ['EBUSY']);
}

/** Searches every hierarchy. cgroup v1 has several, and cgroup v2 has one. */
function findCgroups(names: readonly string[]): string[] {
  return [CGROUPS, ...subdirectories(CGROUPS)].flatMap((hierarchy) =>
    subdirectories(hierarchy).filter((directory) => names.includes(directory.slice(hierarchy.length + 1))),
  );
}

function subdirectories(directory: string): string[] {
  const entries: Dirent[] = ignoreMissing(() => readdirSync(directory, { withFileTypes: true })) ?? [];
  return entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(directory, name));
}
