import { RucheError } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { v1 } from '../../../contract/index.ts';
import { localProject } from '../../shared/project/project.ts';
import { usageError } from '../../shared/volumes/errors.ts';

/**
 * Returns the stack to request for a volume that an import or a restore fills. A new volume of the current project belongs
 * to its stack, as if a deployment had created it. An engine cannot change that label later.
 *
 * @param chosen The stack that the user has named.
 */
export async function ownerOfVolume(
  daemon: DaemonAddress,
  name: string,
  chosen: string | undefined,
): Promise<string | undefined> {
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  if (records.some(({ Name }) => Name === name)) return chosen;
  const declaring = await declaringStack(name);
  if (chosen !== undefined && chosen !== declaring && !name.startsWith(`${chosen}_`))
    throw usageError(
      `the volume ${name} of the stack ${chosen} is named ${chosen}_${name}; use that name, or if the Compose file sets another one, run this in the project's directory`,
    );
  return chosen ?? declaring;
}

async function declaringStack(name: string): Promise<string | undefined> {
  try {
    const project = await localProject();
    return project?.ownsVolume(name) ? project.stack : undefined;
  } catch (error) {
    // A Compose file that is being edited must not prevent a restore. The deployment warns about a volume without a stack.
    if (error instanceof RucheError) return undefined;
    throw error;
  }
}
