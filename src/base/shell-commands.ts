/** Finds the programs that the command of a container starts. It knows only the simple forms that images and Compose files use. */

/** The programs that only run the rest of their command. */
const WRAPPERS = new Set(['bash', 'dumb-init', 'env', 'exec', 'nice', 'sh', 'tini']);
/** Those whose first argument is a user. */
const USER_SWITCHES = new Set(['gosu', 'su-exec']);

/** Splits a command, which may be the script of a shell, into simple commands. */
export function shellCommandsOf(words: readonly string[]): string[] {
  const commands = words.join(' ').split(/[;&|\n]/);
  return commands.filter((command) => command.trim() !== '');
}

function programOf(word: string): string {
  return word.slice(word.lastIndexOf('/') + 1);
}

/** Returns the name of the program that a shell command starts. `usualProgram` is the one that its image is made for. */
export function startedProgram(command: string, usualProgram = ''): string | undefined {
  let previous = '';
  for (const word of command.match(/[^\s"']+/g) ?? []) {
    const program = programOf(word);
    const isOption = word.startsWith('-');
    // The official entrypoints pass a command that starts with an option to the server.
    if (isOption && isEntrypoint(previous)) return programOf(usualProgram);
    const isArgument = isOption || word.includes('=') || USER_SWITCHES.has(previous);
    const runsRest = WRAPPERS.has(program) || USER_SWITCHES.has(program) || isEntrypoint(program);
    if (!isArgument && !runsRest) return program;
    previous = program;
  }
  return undefined;
}

function isEntrypoint(program: string): boolean {
  return program.includes('entrypoint');
}
