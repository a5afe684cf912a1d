// Generates histories of changes to the variables of a stack, with the results that docs/reference/variables.md promises.
// The model works on parsed references and shares no code with the loader.
import { SeededRandom } from '../base/seeded-random.ts';

/** A line refers only to earlier names and to `RUCHE_PREVIEW`, so there are no cycles. */
export const NAMES = ['VAR_A', 'VAR_B', 'VAR_C', 'VAR_D'];
/** The unit test and the comparison with Compose use the seeds from 1 to this number. */
export const HISTORY_COUNT = 20;
const STEP_COUNT = 14;
const PREVIEW_VARIABLE = 'RUCHE_PREVIEW';
const UNSET = 'unset';

/** The service `substituted` gets each variable through a reference, and `whole` gets the file. */
export const HISTORY_COMPOSE_FILE = `
name: site
services:
  substituted:
    image: busybox
    environment: {${NAMES.map((name) => `${name}: "\${${name}-${UNSET}}"`).join(', ')}}
  whole:
    image: busybox
    env_file: [{path: .env, required: false}]
`;

type Values = Readonly<Record<string, string>>;

export interface Deployment {
  readonly kind: 'deploy';
  /** The content of `.env`. A fresh clone has none. */
  readonly dotenv: string | undefined;
  readonly shell: Values;
  readonly preview: string | undefined;
  readonly hasStoredVariables: boolean;
  /** The expected environment of each service. */
  readonly environments: { readonly substituted: Values; readonly whole: Values };
  /** The expected sources of each variable in the order of their precedence, as `ruche env ls` names them. */
  readonly sources: Readonly<Record<string, readonly string[]>>;
}

export type Step =
  | Deployment
  | { readonly kind: 'set'; readonly name: string; readonly value: string }
  | { readonly kind: 'rm'; readonly name: string }
  | { readonly kind: 'import'; readonly file: string; readonly shell: Values };

/** A literal text, or one of `${NAME}`, `${NAME:-text}` and `${NAME:+text}`. */
type Part = string | { readonly name: string; readonly operator: '' | ':-' | ':+'; readonly text: string };
/** The lines of a file by name, in the order of `NAMES`. */
type File = ReadonlyMap<string, readonly Part[]>;

/** A value in the cluster. `fallbacks` has what each reference meant to the sender. */
interface Sent {
  readonly parts: readonly Part[];
  readonly fallbacks: ReadonlyMap<string, Sent>;
}

const literal = (value: string): Sent => ({ parts: [value], fallbacks: new Map() });

function substitute(parts: readonly Part[], lookup: (name: string) => string | undefined): string {
  const texts = parts.map((part) => {
    if (typeof part === 'string') return part;
    const value = lookup(part.name) ?? '';
    if (part.operator === ':-') return value || part.text;
    return part.operator === ':+' && value !== '' ? part.text : value;
  });
  return texts.join('');
}

function formatFile(file: File): string {
  const format = (part: Part) =>
    typeof part === 'string' ? part.replaceAll('$', '$$$$') : `\${${part.name}${part.operator}${part.text}}`;
  return Array.from(file, ([name, parts]) => `${name}=${parts.map(format).join('')}\n`).join('');
}

/** Returns the lines without a variable, and without the fallbacks for it at any depth. */
function without(lines: ReadonlyMap<string, Sent>, name: string): Map<string, Sent> {
  const others = [...lines].filter(([other]) => other !== name);
  return new Map(
    others.map(([other, { parts, fallbacks }]) => [other, { parts, fallbacks: without(fallbacks, name) }]),
  );
}

function shellLines(shell: Values): Map<string, Sent> {
  return new Map(Object.entries(shell).map(([name, value]) => [name, literal(value)]));
}

/** What the cluster keeps, and what a deployment makes of it. */
class Model {
  readonly #stored = new Map<string, Sent>();
  /** The variables that have been removed since the last deployment. They do not come back from the deployed `.env`. */
  readonly #removed = new Set<string>();
  #deployedDotenv = new Map<string, Sent>();

  get #keptDotenv(): Map<string, Sent> {
    return [...this.#removed].filter((name) => !this.#stored.has(name)).reduce(without, this.#deployedDotenv);
  }

  get names(): string[] {
    return NAMES.filter((name) => this.#stored.has(name) || this.#keptDotenv.has(name));
  }

  set(name: string, value: string): void {
    this.#stored.set(name, literal(value));
  }

  remove(name: string): void {
    // The removal of a value that has not been deployed leaves the line that it would have overridden.
    if (this.#stored.delete(name) && this.#deployedDotenv.has(name)) this.#removed.delete(name);
    else this.#removed.add(name);
  }

  /** The lines become stored variables. The shell supplies only what is not stored. */
  import(file: File, shell: Values): void {
    const unstored = [...shellLines(shell)].filter(([name]) => !file.has(name) && !this.#stored.has(name));
    for (const [name, parts] of file) this.#stored.set(name, { parts, fallbacks: new Map(unstored) });
  }

  /** @param file The local `.env`, if the checkout has one. */
  deploy(file: File | undefined, shell: Values, preview: string | undefined): Deployment {
    const resolve = (sent: Sent | undefined): string | undefined =>
      sent &&
      substitute(sent.parts, (name) =>
        name === PREVIEW_VARIABLE ? preview : resolve(this.#stored.get(name) ?? sent.fallbacks.get(name)),
      );
    const fromDotenv = (name: string): string | undefined => {
      if (file === undefined) return resolve(this.#keptDotenv.get(name));
      const parts = file.get(name);
      return parts && substitute(parts, (other) => (other === PREVIEW_VARIABLE ? preview : forSubstitution(other)));
    };
    const withoutShell = (name: string) => resolve(this.#stored.get(name)) ?? fromDotenv(name);
    const forSubstitution = (name: string) => shell[name] ?? withoutShell(name);
    const byName = <T>(find: (name: string) => T | undefined): Record<string, T> =>
      Object.fromEntries(NAMES.map((name) => [name, find(name)]).filter(([, value]) => value !== undefined));

    const deployment: Deployment = {
      kind: 'deploy',
      dotenv: file && formatFile(file),
      shell,
      preview,
      hasStoredVariables: this.#stored.size > 0,
      environments: { substituted: byName((name) => forSubstitution(name) ?? UNSET), whole: byName(withoutShell) },
      sources: byName((name) => this.#sourcesOf(name, file, shell)),
    };
    if (preview === undefined) this.#keep(file, shell);
    return deployment;
  }

  #sourcesOf(name: string, file: File | undefined, shell: Values): string[] {
    const candidates = {
      shell: name in shell,
      'ruche env': this.#stored.has(name),
      '.env': file?.has(name),
      'deployed .env': file === undefined && this.#keptDotenv.has(name),
    };
    const sources = Object.entries(candidates).flatMap(([source, hasValue]) => (hasValue ? source : []));
    return sources.length > 0 ? sources : ['default'];
  }

  /** The cluster keeps a local `.env`, except for what the stored variables override. */
  #keep(file: File | undefined, shell: Values): void {
    const lines = file === undefined ? this.#keptDotenv : new Map<string, Sent>();
    for (const [name, parts] of file ?? [])
      lines.set(name, { parts, fallbacks: new Map([...shellLines(shell), ...lines]) });
    this.#deployedDotenv = [...this.#stored.keys()].reduce(without, lines);
    this.#removed.clear();
  }
}

/** Returns a random history. Its first step deploys the stack, because a preview needs that. */
export function variableHistory(seed: number): Step[] {
  const random = new SeededRandom(seed);
  const oneIn = (count: number) => random.below(count) === 0;
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)] as T;
  let wordCount = 0;
  // Each word is unique, so a wrong value shows where it came from.
  const word = () => `w${++wordCount}`;
  const literalValue = () => pick([word(), word(), `${word()}$VAR_A`, '']);
  const partOf = (name: string): Part => {
    if (oneIn(3)) return literalValue();
    const operator = pick(['', '', ':-', ':+'] as const);
    const referable = [...NAMES.slice(0, NAMES.indexOf(name)), PREVIEW_VARIABLE];
    return { name: pick(referable), operator, text: operator === '' ? '' : word() };
  };
  const randomFile = (names: readonly string[]): File =>
    new Map(names.map((name) => [name, [partOf(name), partOf(name)]]));
  const randomDotenv = () => randomFile(NAMES.filter(() => !oneIn(4)));
  const randomShell = (): Values =>
    Object.fromEntries(NAMES.filter(() => oneIn(5)).map((name) => [name, literalValue()]));

  const model = new Model();
  let dotenv = randomDotenv();
  const steps: Step[] = [model.deploy(dotenv, randomShell(), undefined)];
  const deploy = () =>
    steps.push(model.deploy(oneIn(2) ? dotenv : undefined, randomShell(), oneIn(3) ? 'pr-7' : undefined));
  const edit = () => {
    dotenv = randomDotenv();
  };
  const set = () => {
    const [name, value] = [pick(NAMES), literalValue()];
    model.set(name, value);
    steps.push({ kind: 'set', name, value });
  };
  const remove = () => {
    if (model.names.length === 0) return;
    const name = pick(model.names);
    model.remove(name);
    steps.push({ kind: 'rm', name });
  };
  const importFile = () => {
    const required = pick(NAMES);
    const [file, shell] = [randomFile(NAMES.filter((name) => name === required || oneIn(4))), randomShell()];
    model.import(file, shell);
    steps.push({ kind: 'import', file: formatFile(file), shell });
  };
  while (steps.length < STEP_COUNT - 1)
    pick([deploy, deploy, deploy, deploy, edit, edit, set, remove, remove, importFile])();
  deploy();
  return steps;
}
