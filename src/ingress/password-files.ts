import { type BasicAuthUser, type PasswordFile, parsePasswordFile, passwordSecretNames } from '../model/index.ts';
import { paths } from './configuration.ts';
import type { Haproxy } from './haproxy.ts';
import type { Routing } from './plan.ts';

/**
 * The password files of a node's routes. Those in use are saved beside the private keys, so that a daemon that restarts
 * renders the same configuration before it reaches a manager.
 */
export class PasswordFiles {
  readonly #haproxy: Haproxy;
  /** The files from the managers, by the name of their secret. */
  readonly #received = new Map<string, readonly BasicAuthUser[]>();
  #results = new WeakMap<Routing, Routing>();

  constructor(haproxy: Haproxy) {
    this.#haproxy = haproxy;
  }

  update(files: readonly PasswordFile[]): void {
    for (const { Secret, Data } of files) this.#received.set(Secret, parsePasswordFile(Data).users);
    if (files.length > 0) this.#results = new WeakMap();
  }

  /** Returns the routing with its users. The result keeps its identity until the routing or a file changes. */
  async addTo(routing: Routing): Promise<Routing> {
    const cached = this.#results.get(routing);
    if (cached !== undefined) return cached;
    // Only `savedUsers` produces this file.
    const saved: Routing['users'] = new Map(JSON.parse((await this.#haproxy.read(paths.passwordFiles)) ?? '[]'));
    const users = new Map<string, readonly BasicAuthUser[]>();
    for (const secret of passwordSecretNames(routing.backends.map(({ route }) => route))) {
      const ofSecret = this.#received.get(secret) ?? saved.get(secret) ?? [];
      if (ofSecret.length > 0) users.set(secret, ofSecret);
    }
    const result = { ...routing, users };
    this.#results.set(routing, result);
    return result;
  }
}

/** Returns the content of `paths.passwordFiles`. */
export function savedUsers({ users }: Routing): string {
  return JSON.stringify([...(users ?? [])]);
}
