import { fail, type Location } from './diagnostics.ts';

/** The deepest nesting of YAML collections, of defaults in variables, and of `extends` and `include`. */
export const MAX_DEPTH = 64;
export const MAX_SERVICES = 500;
/** The largest Compose file or environment file. */
export const MAX_TEXT_FILE_BYTES = 1024 * 1024;

/** The totals for one project. A file with 50 services of 40 lines each needs about a tenth of the tokens. */
const limits = {
  tokens: { total: 150_000, text: 'the files have more than 150,000 YAML tokens' },
  values: {
    total: 300_000,
    text: 'the project has too many values once its aliases, extends, includes and port ranges are expanded',
  },
  bytes: {
    total: 16 * 1024 * 1024,
    text: 'the project is larger than 16 MiB once its aliases, variables and files are expanded',
  },
} as const;

/**
 * Bounds the time and memory that one project can use. Aliases, variables, `extends`, `include` and port ranges can all
 * multiply a small input, so every step that produces a value or a string is charged to the same budget.
 */
export class Budget {
  private readonly spent = { tokens: 0, values: 0, bytes: 0 };

  /** @throws `compose-rejected` with the cause `too-large` when a total is exceeded. */
  spend(resource: keyof typeof limits, amount: number, at: Location): void {
    this.spent[resource] += amount;
    if (this.spent[resource] > limits[resource].total) fail(at, limits[resource].text, 'too-large');
  }
}
