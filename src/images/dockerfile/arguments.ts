import { hostPlatform, platformName } from '../documents/platform.ts';
import { expand, splitRawWords } from '../operations/shell-words.ts';
import type { Instruction } from './parser.ts';

/** Arguments that need no `ARG`. Unless they are declared, they do not affect the cache. */
const PROXY_NAME = /^(https?|ftp|no|all)_proxy$/i;

/** Gives build arguments their values. See ARG in the Dockerfile reference. */
export class BuildArguments {
  /** The predefined arguments, and those before the first `FROM`. */
  readonly global = new Map<string, string>();
  /** The values of `--build-arg`. */
  readonly #given: ReadonlyMap<string, string>;
  readonly #everDeclared = new Set<string>();

  constructor(given: Readonly<Record<string, string>>, targetStage: string) {
    this.#given = new Map(Object.entries(given));
    const predefine = (name: string, value: string) => this.global.set(name, this.#given.get(name) ?? value);
    const { os, architecture } = hostPlatform();
    const platform = {
      PLATFORM: platformName({ os, architecture }),
      OS: os,
      OSVERSION: '',
      ARCH: architecture,
      VARIANT: '',
    };
    for (const [name, value] of Object.entries(platform)) {
      predefine(`BUILD${name}`, value);
      predefine(`TARGET${name}`, value);
    }
    predefine('TARGETSTAGE', targetStage || 'default');
  }

  /** The names of the `--build-arg` options that had no effect. */
  get unused(): string[] {
    const isUsed = (name: string) => this.#everDeclared.has(name) || this.global.has(name) || PROXY_NAME.test(name);
    return [...this.#given.keys()].filter((name) => !isUsed(name));
  }

  /** Applies an `ARG` instruction to a scope. An argument without any value leaves the scope as it is. */
  declare({ args, escapeCharacter }: Instruction, scope: Map<string, string>): void {
    for (const word of splitRawWords(args, escapeCharacter)) {
      const [name = '', fallback] = word.split(/=(.*)/s, 2);
      if (name === '') throw new Error('ARG names can not be blank');
      this.#everDeclared.add(name);
      const defaultValue = () =>
        fallback === undefined ? this.global.get(name) : expand(fallback, scope, escapeCharacter);
      const value = this.#given.get(name) ?? defaultValue();
      if (value !== undefined) scope.set(name, value);
    }
  }
}

/** Returns the proxy arguments as environment entries. As in BuildKit, each is set in both uppercase and lowercase. */
export function proxyEnvironment(given: Readonly<Record<string, string>>): string[] {
  return Object.entries(given)
    .filter(([name, value]) => PROXY_NAME.test(name) && value !== '')
    .flatMap(([name, value]) => [`${name.toUpperCase()}=${value}`, `${name.toLowerCase()}=${value}`]);
}
