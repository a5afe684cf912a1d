/** The part of `ruche restore --from-trash` that brings back a secret or a config. */
import { RucheError } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type TrashedPayload, v1 } from '../../contract/index.ts';
import { formatUtcTime, printPlain } from '../shared/output.ts';

/** Only an administrator sees that part of the trash, so others get `undefined`. */
export async function fetchTrashedPayloads(daemon: DaemonAddress): Promise<TrashedPayload[] | undefined> {
  try {
    return await fetchApi(daemon, v1('GET /trashed-payloads'));
  } catch (error) {
    if (error instanceof RucheError && error.code === 'daemon-rejected' && error.params.status === 403)
      return undefined;
    throw error;
  }
}

export async function restorePayload(
  daemon: DaemonAddress,
  { Kind, ID, Name, RemovedAt }: TrashedPayload,
  flags: { readonly dryRun?: true },
): Promise<void> {
  const subject = `the ${Kind} ${Name}, which was removed at ${formatUtcTime(RemovedAt)}`;
  if (flags.dryRun) return printPlain(`Restore ${subject}.`);
  await fetchApi(daemon, v1('POST /trashed-payloads/{id}/restore', { id: ID }));
  printPlain(`Restored ${subject}.`);
}
