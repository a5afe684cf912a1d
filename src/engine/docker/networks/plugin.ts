import { mkdir, rename, rm, symlink } from 'node:fs/promises';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { createServer } from 'node:http';
import { dirname } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import { readText } from '../connection.ts';
import type { NetworkDriver } from './driver.ts';
import { DriverProtocol } from './protocol.ts';

/** The directory in which Docker Engines discover external plugins. The socket's file name is the driver name. */
const PLUGIN_DIRECTORY = '/run/docker/plugins';

/** A request for an endpoint lists the container's ports, with about 120 bytes for each. */
const MAX_REQUEST_BYTES = 16 * 1024 * 1024;

export interface DriverPluginOptions {
  /** The driver name that engines use. */
  readonly name: string;
  /** The path to listen on. It must be outside the plugin discovery directory. */
  readonly socket: string;
  readonly directory?: string;
}

/**
 * Serves a network driver to the Docker Engines on this host.
 *
 * The discovery directory contains only a symlink to the socket. Engines follow the symlink when they need this driver,
 * but skip it when they enumerate all plugins, for example to list volumes. With a real socket there, each enumeration
 * would take 15 seconds while the daemon is down.
 */
export class DriverPlugin {
  readonly #server: Server;
  readonly #protocol = new DriverProtocol();
  readonly #socket: string;
  readonly #link: string;

  constructor({ name, socket, directory = PLUGIN_DIRECTORY }: DriverPluginOptions) {
    this.#socket = socket;
    this.#link = `${directory}/${name}.sock`;
    // If an idle connection closes just as the engine sends a request, the engine retries without the request body.
    const options = { keepAliveTimeout: 0 };
    this.#server = createServer(options, (request, response) => void handleRequest(this.#protocol, request, response));
  }

  /** Sets the driver that handles address and endpoint requests from now on. */
  serve(driver: NetworkDriver): void {
    this.#protocol.serve(driver);
  }

  /** Starts listening. Replaces an old socket and symlink atomically, so no engine finds them half-initialized. */
  async listen(): Promise<void> {
    const tempSocket = `${this.#socket}.new`;
    await rm(tempSocket, { force: true });
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(tempSocket, resolve);
    });
    await rename(tempSocket, this.#socket);
    await mkdir(dirname(this.#link), { recursive: true });
    const tempLink = `${this.#link}.new`;
    await rm(tempLink, { force: true });
    await symlink(this.#socket, tempLink);
    await rename(tempLink, this.#link);
  }

  /**
   * Stops listening but leaves the socket and the symlink in place. An engine retries a dead socket for a few seconds,
   * but takes longer to give up on a missing one.
   */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    this.#server.closeAllConnections();
    await closed;
  }

  /** Removes the socket and the symlink. Call this once the engine has no networks that use this driver. */
  async remove(): Promise<void> {
    await rm(this.#link, { force: true });
    await rm(this.#socket, { force: true });
  }
}

async function handleRequest(
  protocol: DriverProtocol,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  let result: unknown;
  try {
    const text = await readText(request, MAX_REQUEST_BYTES);
    result = await protocol.handle(request.url ?? '', text.trim() === '' ? {} : JSON.parse(text));
  } catch (error) {
    // The engine passes the message on to its client. Network drivers report it as `Err` and IPAM drivers as `Error`.
    result = { Err: messageOf(error), Error: messageOf(error) };
  }
  response.setHeader('content-type', 'application/vnd.docker.plugins.v1.1+json');
  response.end(JSON.stringify(result));
}
