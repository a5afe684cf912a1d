/** Chooses the containers of `ruche cp`. */
import { posix } from 'node:path';
import type { Command } from 'commander';
import { type DaemonAddress, fetchApi, singleManager } from '../../../../client/index.ts';
import type { Service } from '../../../../model/index.ts';
import { resolveDaemon } from '../../../shared/connection.ts';
import { printable, printNote } from '../../../shared/output.ts';
import { fullServiceName } from '../../../shared/project/project.ts';
import { taskCliError } from '../errors.ts';
import { runningContainers } from '../find.ts';
import { withUnstartedTask } from '../run.ts';
import { download } from './download.ts';
import type { CopyFlags } from './flags.ts';
import { upload } from './upload.ts';

/** A local name with a colon can start with `./`. */
const SERVICE_PATH = /^([a-zA-Z0-9][\w.-]*):(.*)$/s;
const WINDOWS_PATH = /^[a-zA-Z]:[\\/]/;

interface ServicePath {
  readonly service: string;
  /** As in Docker, a relative path starts at the root. */
  readonly path: string;
}

export function parseServicePath(text: string): ServicePath | undefined {
  if (process.platform === 'win32' && WINDOWS_PATH.test(text)) return undefined;
  const [, service, path = ''] = SERVICE_PATH.exec(text) ?? [];
  if (service === undefined) return undefined;
  if (path === '') throw taskCliError('copy-refused', { reason: `name a path after ${service}:` });
  return { service, path: path.startsWith('/') ? path : `/${path}` };
}

export async function copy(source: string, destination: string, flags: CopyFlags, command: Command): Promise<void> {
  const from = parseServicePath(source);
  const to = parseServicePath(destination);
  const remote = from ?? to;
  if (remote === undefined || (from !== undefined && to !== undefined))
    throw taskCliError('copy-refused', { reason: 'exactly one of the two paths must have the form SERVICE:PATH' });
  const cluster = await resolveDaemon(flags);
  const name = await fullServiceName(command, remote.service);
  const service = await fetchApi<Service>(cluster, `/services/${name}`);
  const running = await runningContainers(cluster, service);
  const chosen = running.filter(({ slot }) => flags.index === undefined || slot === flags.index);
  const containers = (from === undefined ? chosen : chosen.slice(0, 1)).map((container) => container.name);
  const transfer = async (daemon: DaemonAddress, container: string) => {
    if (from === undefined) await upload(daemon, container, source, remote.path, flags);
    else await download(daemon, container, remote.path, destination, flags);
  };

  const isKept = isInMount(service, remote.path);
  if (containers.length === 0) {
    if (to !== undefined && !isKept)
      throw taskCliError('copy-refused', {
        reason: `${name} has no running task, and ${remote.path} is in none of its volumes`,
      });
    return await withUnstartedTask(cluster, name, flags.index, transfer);
  }
  if (source === '-' && containers.length > 1)
    throw taskCliError('copy-refused', {
      reason: 'the standard input can go to only one replica; choose it with --index',
    });
  const manager = await singleManager(cluster);
  for (const container of containers) await transfer(manager, container);
  if (to !== undefined && !isKept)
    printNote(printable(`${remote.path} is in no volume, so the copy lasts only until the task is replaced.`));
}

function isInMount({ Spec }: Service, path: string): boolean {
  const mounts = Spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
  const contains = (target: string) => posix.join(path, '/').startsWith(posix.join(target, '/'));
  const enclosing = mounts.filter(({ Target = '' }) => contains(Target));
  const [innermost] = enclosing.sort((a, b) => (b.Target?.length ?? 0) - (a.Target?.length ?? 0));
  return innermost !== undefined && innermost.Type !== 'tmpfs' && Boolean(innermost.Source);
}
