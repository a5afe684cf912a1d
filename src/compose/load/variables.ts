/** The values of files with variables, by the absolute path of the file and then by name. */
export type VariableFiles = ReadonlyMap<string, ReadonlyMap<string, string>>;

export interface VariableFile {
  /** The user has named it for this command, the project substitutes its variables, or it is the `env_file` of a service. */
  readonly kind: 'option' | 'project' | 'service';
  readonly values: ReadonlyMap<string, string>;
}

/** What a project has read while it was loaded. */
export interface VariableUsage {
  /** The keys are absolute paths. */
  readonly files: ReadonlyMap<string, VariableFile>;
  /** The names that the project has looked up, and whether they had a value other than the empty one. */
  readonly lookups: ReadonlyMap<string, boolean>;
  /** Whether it has looked up `COMPOSE_PROJECT_NAME`, which is not among `lookups`. */
  readonly usesProjectName: boolean;
  /** The names of the stored variables whose values may have reached the project. */
  readonly stored: readonly string[];
  /** The names of the stored variables for which the shell or a named file has another value. */
  readonly overridden: readonly string[];
}

/** Variables that report each lookup. */
export class ObservedVariables extends Map<string, string> {
  readonly #lookups: Map<string, boolean>;

  constructor(values: Iterable<readonly [string, string]>, lookups: Map<string, boolean>) {
    super(values);
    this.#lookups = lookups;
  }

  override get(name: string): string | undefined {
    const value = super.get(name);
    if (!this.#lookups.get(name)) this.#lookups.set(name, Boolean(value));
    return value;
  }

  /** Returns a value without counting that as a use by the project. */
  static peek(variables: ReadonlyMap<string, string>, name: string): string | undefined {
    return Map.prototype.get.call(variables, name);
  }
}
