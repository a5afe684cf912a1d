import { plainMessageOf, RucheError } from '../../base/index.ts';
import { TemplateBudget } from '../../go-template/index.ts';
import { STACK_LABEL } from '../../model/index.ts';
import { Budget } from '../budget.ts';
import { type Location, located, type Note, type Problem, type ProblemCause, problemError } from '../diagnostics.ts';
import type { ProjectFiles } from '../files.ts';
import type { Project } from '../load/project.ts';
import type { ComposeModel } from '../load/schema.ts';
import { childOf, type KeyPath, type Tree } from '../load/tree.ts';

/** The translation stops at this many problems. */
const MAX_PROBLEMS = 200;

/** What decides whether an absolute path belongs to the project. */
export interface PathOptions {
  /** The host paths that the stack already uses. They remain host paths. */
  readonly hostPaths?: readonly string[] | undefined;
  /** The absolute paths that were inside the project when the running revision was deployed. Their data is in volumes. */
  readonly projectPaths?: readonly string[] | undefined;
  /** The working directory as `$PWD` names it, and without symbolic links. */
  readonly link?: { readonly path: string; readonly target: string } | undefined;
}

/** The state of one translation. It continues after a problem, so that the user sees all problems at once. */
export class Translation {
  readonly model: ComposeModel;
  readonly directory: string;
  readonly writtenPaths: readonly string[];
  readonly files: ProjectFiles;
  readonly paths: PathOptions;
  readonly root: Place;
  readonly budget = new Budget();
  readonly templateBudget = new TemplateBudget();
  readonly notes: Note[] = [];
  readonly problems: Problem[] = [];

  constructor({ model, directory, source, writtenPaths }: Project, files: ProjectFiles, paths: PathOptions) {
    this.model = model;
    this.directory = directory;
    this.writtenPaths = writtenPaths;
    this.files = files;
    this.paths = paths;
    this.root = new Place(this, source, source.at);
  }

  /** Adds the label that makes an object a part of the stack. */
  labels(labels: Readonly<Record<string, string>> | undefined): Record<string, string> {
    return { ...labels, [STACK_LABEL]: this.model.name };
  }
}

/** A key of the project, to which notes and problems can be attached. */
export class Place {
  readonly translation: Translation;
  /** The value in the files, or `undefined` if they do not contain the key. */
  readonly written: Tree | undefined;
  /** The location of the key, or of its closest ancestor that the files contain. */
  readonly location: Location;

  constructor(translation: Translation, written: Tree | undefined, location: Location) {
    this.translation = translation;
    this.written = written;
    this.location = location;
  }

  key(...path: KeyPath): Place {
    let { written, location } = this;
    for (const key of path) {
      written = childOf(written, key);
      location = written?.at ?? location;
    }
    return new Place(this.translation, written, location);
  }

  note(message: string, level: Note['level'] = 'info'): void {
    this.spend('values', 10);
    const { notes } = this.translation;
    const note = { level, ...located(this.location, message) };
    // All ports of a range have the same location.
    const previous = notes.at(-1);
    const isRepeated = previous?.file === note.file && previous.key === note.key && previous.message === note.message;
    if (!isRepeated) notes.push(note);
  }

  notice(message: string): void {
    this.note(message, 'notice');
  }

  warn(message: string): void {
    this.note(message, 'warning');
  }

  reject(cause: ProblemCause, message: string): void {
    const { problems } = this.translation;
    const problem = { cause, ...located(this.location, message) };
    // All ports of a range have the same location.
    const previous = problems.at(-1);
    if (previous?.key === problem.key && previous.message === problem.message) return;
    problems.push(problem);
    if (problems.length >= MAX_PROBLEMS) throw problemError(problems);
  }

  /** Runs a validation of the model package, and reports its error here. */
  check(validate: () => void): void {
    const message = failureOf(validate);
    if (message !== undefined) this.reject('invalid', message);
  }

  spend(resource: 'values' | 'bytes', amount: number): void {
    this.translation.budget.spend(resource, amount, this.location);
  }
}

/** Returns the message of a validation's error, without the gRPC prefix that Swarm's messages have. */
export function failureOf(
  validate: () => void,
  describe: (error: RucheError) => string = plainMessageOf,
): string | undefined {
  try {
    validate();
    return undefined;
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    return describe(error);
  }
}
