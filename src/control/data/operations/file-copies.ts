/** Version 0.6 gave each task its own copy of a single file that a project mounts. No volume has what a task writes there. */
import { formatList } from '../../../base/index.ts';
import {
  COMMAND,
  isIgnoredMount,
  isScratchPath,
  isWithinPath,
  labelValue,
  mountAbove,
  nameOf,
  normalPath,
  type Service,
  type ServiceSpec,
  writableFilePaths,
} from '../../../model/index.ts';
import { impossible } from './errors.ts';

/** Says what a service loses with its tasks, and how to prevent that. Returns `undefined` if it has no such file. */
export function describeFileCopies({ Spec }: Service): string | undefined {
  const copies = writableFilePaths(Spec.TaskTemplate?.ContainerSpec?.Labels);
  const paths = copies.filter((path) => !isScratchFile(Spec, path));
  if (paths.length === 0) return undefined;
  return `would lose what it has written to ${formatList(paths)}, because version 0.6 has deployed it; save that with "${COMMAND.cp}" and deploy the project again, or list those paths in the label ruche.volume.ignore`;
}

/**
 * Refuses a move that would undo the writes to such files. The managers must not block a drain or a failover, so the
 * preview of a drain names the loss instead.
 *
 * @throws {RucheError} `volume-operation-impossible`
 */
export function rejectFileCopies(services: readonly Service[]): void {
  for (const service of services) {
    const loss = describeFileCopies(service);
    if (loss !== undefined) throw impossible(`${nameOf('service', service)} ${loss}`);
  }
}

/** Later versions make a copy only of such a file. */
function isScratchFile(spec: ServiceSpec, path: string): boolean {
  const ignored = labelValue(spec, 'ruche.volume.ignore') ?? [];
  if (isScratchPath(path) || ignored.some((each) => isWithinPath(path, normalPath(each)))) return true;
  const parent = mountAbove(spec.TaskTemplate?.ContainerSpec?.Mounts ?? [], path);
  return parent !== undefined && (parent.Type === 'tmpfs' || !parent.Source || isIgnoredMount(spec, parent));
}
