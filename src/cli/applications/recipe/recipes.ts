import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

/** A folder in `recipes` with a Compose file that a project includes. */
export interface Recipe {
  readonly name: string;
  readonly description: string;
  /** The files that each copy of the recipe gets with a random password. */
  readonly passwordFiles: readonly string[];
  /** The lines that say how an application uses it. */
  readonly usage: readonly string[];
}

export const RECIPES: readonly Recipe[] = [
  {
    name: 'postgres',
    description: 'PostgreSQL 17 on three nodes, with synchronous replication and automatic failover',
    passwordFiles: [
      'secrets/db_password',
      'secrets/db_replication_password',
      'secrets/db_api_password',
      'secrets/db_etcd_password',
    ],
    usage: [
      'Your services connect to db:5432 as the user postgres, with the secret db_password. The cluster needs three nodes.',
      'The database starts empty. If the project already has one, first read the guide "Run PostgreSQL with failover".',
    ],
  },
];

/** The text of each file, by its relative path. */
export type RecipeFiles = Readonly<Record<string, string>>;

/** The bundler defines this, because a bundle is a single file. */
declare const BUNDLED_RECIPES: Readonly<Record<string, RecipeFiles>> | undefined;

export function readRecipe({ name }: Recipe): RecipeFiles {
  const bundled = typeof BUNDLED_RECIPES === 'undefined' ? undefined : BUNDLED_RECIPES[name];
  if (bundled !== undefined) return bundled;
  const root = fileURLToPath(new URL(`../../../../recipes/${name}`, import.meta.url));
  const files = readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map((file) => join(file.parentPath, file.name)).sort();
  return Object.fromEntries(paths.map((path) => [relative(root, path), readFileSync(path, 'utf8')]));
}
