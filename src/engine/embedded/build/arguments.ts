import { expand, hostPlatform, platformName, splitRawWords, type Variables } from '../../../images/index.ts';
import type { Instruction } from './dockerfile.ts';

/** Arguments that need no `ARG`. Unless they are declared, they affect neither the cache nor the history. */
const PROXY_NAMES = ['HTTP', 'HTTPS', 'FTP', 'NO', 'ALL'].flatMap((kind) => [
  `${kind}_PROXY`,
  `${kind.toLowerCase()}_proxy`,
]);

/** Tracks which build arguments are in scope. See ARG in the Dockerfile reference. */
export class BuildArguments {
  /** The values of `--build-arg`. */
  readonly #given: ReadonlyMap<string, string>;
  readonly #everDeclared = new Set<string>();
  /** The arguments before the first `FROM`. */
  readonly #global = platformVariables();
  /** The arguments of the current stage. */
  #stage: Map<string, string> | undefined;

  constructor(given: Readonly<Record<string, string>>) {
    this.#given = new Map(Object.entries(given));
  }

  /** The variables of a `FROM` instruction. */
  get global(): Variables {
    return this.#global;
  }

  /** The declared arguments that have a value. */
  get declared(): Variables {
    return this.#stage ?? this.#global;
  }

  get proxies(): Variables {
    return new Map([...this.#given].filter(([name]) => PROXY_NAMES.includes(name)));
  }

  /** The names of the `--build-arg` options that had no effect. */
  get unused(): string[] {
    return [...this.#given.keys()].filter((name) => !this.#everDeclared.has(name) && !PROXY_NAMES.includes(name));
  }

  beginStage(): void {
    this.#stage = new Map();
  }

  /** Applies an `ARG` instruction. `variables` are those that its default values can refer to. */
  declare({ args, escapeCharacter }: Instruction, variables: Variables): void {
    const scope = this.#stage ?? this.#global;
    for (const word of splitRawWords(args, escapeCharacter)) {
      const [name = '', fallback] = word.split(/=(.*)/s, 2).map((part) => expand(part, variables, escapeCharacter));
      if (name === '') throw new Error('ARG names can not be blank');
      this.#everDeclared.add(name);
      const value = this.#given.get(name) ?? fallback ?? this.#global.get(name);
      if (value === undefined) scope.delete(name);
      else scope.set(name, value);
    }
  }
}

/** Returns the arguments that BuildKit predefines. */
function platformVariables(): Map<string, string> {
  const host = hostPlatform();
  const values = Object.entries({ PLATFORM: platformName(host), OS: host.os, ARCH: host.architecture });
  return new Map(
    ['BUILD', 'TARGET'].flatMap((prefix) => values.map(([name, value]) => [prefix + name, value] as const)),
  );
}
