import { readdir, readFile, stat } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { type Clock, messageOf, sleep, withTimeout } from '../../../base/index.ts';
import { systemErrorCode } from '../../errors.ts';
import { isObject } from '../host/parse-record.ts';
import { volumeError } from './errors.ts';

/** The directories in which Docker looks for the sockets and spec files of plugins. */
const PLUGIN_DIRECTORIES = ['/run/docker/plugins', '/etc/docker/plugins', '/usr/lib/docker/plugins'];
/** A name comes from a client and becomes part of a path. */
const PLUGIN_NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$/;
const MEDIA_TYPE = 'application/vnd.docker.plugins.v1.2+json';
const QUERY_TIMEOUT_MS = 15_000;
/** Attaching a disk can take a minute. This stays below the agent's timeouts, so that the task's error names the plugin. */
const CHANGE_TIMEOUT_MS = 90_000;
/** How long a listing waits for handshakes. A slower plugin appears in a later listing. */
const LIST_WAIT_MS = 500;
const MAX_RESPONSE_CHARACTERS = 1_048_576;

export interface PluginRequest {
  readonly Name: string;
  readonly ID?: string;
  readonly Opts?: Readonly<Record<string, string>>;
}

/** A plugin's JSON response. `Err` is empty on success. */
type PluginResponse = Readonly<Record<string, unknown>> & { readonly Err: string };

/** A plugin's socket. `instance` changes when the plugin restarts. */
interface Endpoint {
  readonly socket: string;
  readonly instance: string;
}

/** Discovers the volume plugins on this host and sends them requests of Docker's plugin protocol. */
export class VolumePlugins {
  readonly #clock: Clock;
  readonly #directories: readonly string[];
  /** The completed handshakes by plugin name. A plugin that stops responding loses its entry. */
  readonly #activated = new Map<string, { readonly instance: string; readonly hasVolumes: boolean }>();
  readonly #probing = new Set<string>();
  readonly #closing = new AbortController();

  constructor(clock: Clock, directories: readonly string[] = PLUGIN_DIRECTORIES) {
    this.#clock = clock;
    this.#directories = directories;
  }

  /** Returns the sorted names of the plugins that provide volumes and responded to their last request. */
  async list(): Promise<string[]> {
    const entries = await Promise.all(this.#directories.map((directory) => readdir(directory).catch(ifAbsent)));
    const names = [
      ...new Set(entries.flatMap((files = []) => files.map((file) => file.replace(/\.(sock|spec|json)$/, '')))),
    ];
    const probed = new AbortController();
    void Promise.all(names.map((name) => this.#probe(name))).then(() => probed.abort());
    await sleep(this.#clock, LIST_WAIT_MS, probed.signal);
    return names.filter((name) => name !== 'local' && this.#activated.get(name)?.hasVolumes).sort();
  }

  /**
   * Calls `VolumeDriver.METHOD`. An error that the plugin reports is returned in `Err`.
   *
   * @throws `volume-driver-unknown`, or `volume-plugin-unavailable` if there is no valid response in time.
   */
  async call(
    driver: string,
    method: 'Get' | 'Create' | 'Mount' | 'Unmount' | 'Remove',
    body: PluginRequest,
  ): Promise<PluginResponse> {
    const details = { driver, name: body.Name, action: method === 'Get' ? 'create' : method.toLowerCase() };
    try {
      const socket = await this.#activate(driver);
      const timeoutMs = method === 'Get' ? QUERY_TIMEOUT_MS : CHANGE_TIMEOUT_MS;
      if (socket !== undefined) return await this.#post(socket, `VolumeDriver.${method}`, body, timeoutMs);
    } catch (cause) {
      this.#activated.delete(driver);
      throw volumeError('volume-plugin-unavailable', { ...details, reason: messageOf(cause), cause });
    }
    throw volumeError('volume-driver-unknown', details);
  }

  /** Fails all current and later requests. */
  close(): void {
    this.#closing.abort();
  }

  async #probe(name: string): Promise<void> {
    if (this.#probing.has(name)) return;
    this.#probing.add(name);
    // A broken plugin is not listed. A request for one of its volumes reports the reason.
    await this.#activate(name).catch(() => this.#activated.delete(name));
    this.#probing.delete(name);
  }

  /** Performs the handshake if necessary. Returns the socket, or `undefined` if there is no such volume plugin. */
  async #activate(name: string): Promise<string | undefined> {
    const endpoint = await this.#find(name);
    if (endpoint === undefined) {
      this.#activated.delete(name);
      return undefined;
    }
    const { socket, instance } = endpoint;
    if (this.#activated.get(name)?.instance !== instance) {
      const { Implements, Err } = await this.#post(socket, 'Plugin.Activate', {}, QUERY_TIMEOUT_MS);
      if (Err !== '') throw volumeError('volume-plugin-protocol', { problem: `the handshake failed: ${Err}` });
      this.#activated.set(name, {
        instance,
        hasVolumes: Array.isArray(Implements) && Implements.includes('VolumeDriver'),
      });
    }
    return this.#activated.get(name)?.hasVolumes ? socket : undefined;
  }

  async #find(name: string): Promise<Endpoint | undefined> {
    if (!PLUGIN_NAME.test(name)) return undefined;
    const bases = this.#directories.flatMap((directory) => [join(directory, name), join(directory, name, name)]);
    for (const path of bases.flatMap((base) => [`${base}.sock`, `${base}.spec`, `${base}.json`])) {
      const found = await stat(path).catch(ifAbsent);
      if (found === undefined) continue;
      const socket = found.isFile() ? await socketOfSpec(path) : path;
      const { ino, ctimeMs } = await stat(socket);
      return { socket, instance: `${ino} ${ctimeMs}` };
    }
    return undefined;
  }

  #post(socketPath: string, method: string, body: object, timeoutMs: number): Promise<PluginResponse> {
    const what = () => volumeError('volume-plugin-protocol', { problem: `no response within ${timeoutMs / 1000}s` });
    // Each request has its own signal, because Node.js warns about many listeners on one.
    return withTimeout(
      this.#clock,
      { timeoutMs, what, signal: AbortSignal.any([this.#closing.signal]) },
      async (signal) => {
        const headers = { Accept: MEDIA_TYPE, 'Content-Type': MEDIA_TYPE };
        const response = await new Promise<IncomingMessage>((resolve, reject) => {
          request({ socketPath, path: `/${method}`, method: 'POST', headers, agent: false, signal }, resolve)
            .on('error', reject)
            .end(JSON.stringify(body));
        });
        let text = '';
        for await (const chunk of response.setEncoding('utf8')) {
          text += chunk;
          if (text.length > MAX_RESPONSE_CHARACTERS)
            throw volumeError('volume-plugin-protocol', { problem: 'the response is too large' });
        }
        return parseResponse(response.statusCode, text.trim());
      },
    );
  }
}

/** Plugins report an error in `Err` with any status, or as plain text with an error status. */
function parseResponse(status: number | undefined, text: string): PluginResponse {
  if (status !== 200 && !text.startsWith('{')) return { Err: text || `status ${status}` };
  const parsed: unknown = JSON.parse(text || '{}');
  const fields = isObject(parsed) ? parsed : {};
  return { ...fields, Err: String(fields.Err || (status === 200 ? '' : `status ${status}`)) };
}

async function socketOfSpec(path: string): Promise<string> {
  const text = await readFile(path, 'utf8');
  const address = path.endsWith('.json') ? String(JSON.parse(text).Addr) : text.trim();
  if (address.startsWith('unix://')) return address.slice('unix://'.length);
  throw volumeError('volume-plugin-protocol', { problem: `${path} must contain a unix:// address` });
}

function ifAbsent(error: unknown): undefined {
  if (['ENOENT', 'ENOTDIR', 'EACCES'].includes(systemErrorCode(error) ?? '')) return undefined;
  throw error;
}
