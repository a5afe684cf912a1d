/** The requests behind `docker cp`. */
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import type { DaemonAddress } from './address.ts';
import { rejectionOf, sendWrite } from './api-client.ts';

/** The bit of a directory in Go's file modes. */
const DIRECTORY_BIT = 2 ** 31;

export interface ContainerPathInfo {
  readonly isDirectory: boolean;
  /** The absolute path that a symbolic link leads to, or an empty string. */
  readonly linkTarget: string;
}

function archivePath(container: string, query: Readonly<Record<string, string>>): string {
  return `/containers/${encodeURIComponent(container)}/archive?${new URLSearchParams(query)}`;
}

/** Describes a path without following a link at its end. Returns `undefined` if it does not exist. */
export async function statContainerPath(
  daemon: DaemonAddress,
  container: string,
  path: string,
): Promise<ContainerPathInfo | undefined> {
  const options = { path: archivePath(container, { path }), method: 'HEAD' };
  const response = await sendWrite(daemon, options, (request) => void request.end());
  response.resume();
  if (response.statusCode === 404) return undefined;
  // The response to HEAD has no message.
  if (response.statusCode !== 200) throw rejectionOf(response, `cannot read ${path}: ${response.statusMessage}`);
  const encoded = String(response.headers['x-docker-container-path-stat']);
  const { mode, linkTarget = '' } = JSON.parse(Buffer.from(encoded, 'base64').toString());
  return { isDirectory: mode >= DIRECTORY_BIT, linkTarget };
}

/** Returns a tar archive whose top entry has the last name of `path`. */
export async function readContainerPath(
  daemon: DaemonAddress,
  container: string,
  path: string,
  signal: AbortSignal,
): Promise<AsyncIterable<Buffer>> {
  const options = { path: archivePath(container, { path }), signal };
  const response = await sendWrite(daemon, options, (request) => void request.end());
  if (response.statusCode !== 200) throw rejectionOf(response, await text(response));
  return response;
}

/** Unpacks a tar archive into an existing directory. Unless `keepsOwners` is set, the files belong to the container's user. */
export async function writeContainerPath(
  daemon: DaemonAddress,
  container: string,
  { directory, keepsOwners }: { readonly directory: string; readonly keepsOwners: boolean },
  archive: AsyncIterable<Buffer>,
): Promise<void> {
  const query = { path: directory, noOverwriteDirNonDir: 'true', copyUIDGID: String(!keepsOwners) };
  const options = {
    path: archivePath(container, query),
    method: 'PUT',
    headers: { 'content-type': 'application/x-tar' },
  };
  const finished = new AbortController();
  let readError: unknown;
  async function* chunks(): AsyncGenerator<Buffer> {
    try {
      yield* archive;
    } catch (error) {
      readError = error;
      throw error;
    }
  }
  try {
    const response = await sendWrite(daemon, options, (request) =>
      pipeline(chunks, request, { signal: finished.signal }),
    );
    const received = await text(response);
    if (response.statusCode !== 200) throw rejectionOf(response, received);
  } catch (error) {
    // An archive that cannot be read breaks the connection, which says less about the cause.
    throw readError ?? error;
  } finally {
    finished.abort();
  }
}
