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
  /** Describes the copies that version 0.4 has made, which have no manifest. */
  readonly firstRelease?: {
    readonly digests: Readonly<Record<string, string>>;
    readonly updateAdvice: readonly string[];
  };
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
    firstRelease: {
      digests: {
        '.dockerignore': '5eb4d4b80d59679f',
        '.gitattributes': 'a79691a93b46e49c',
        '.gitignore': '9dcf02395cbd7aa5',
        Dockerfile: 'ba0c4ef03c2a2469',
        'bin/guarded-rewind': '354cdc4a116361ef',
        'bin/member': '92989986fc7819ba',
        'compose.yaml': '0964cb9a1ef387be',
        'member/__main__.py': '753bae8c2b9c74f3',
        'member/certificates.py': '13bfde9e29d09b33',
        'member/common.py': 'e0ea25d0edbf305e',
        'member/connections.py': '77793fd4e5b66d0f',
        'member/database.py': '141d1d1217d5a868',
        'member/failover.py': 'c242d85de465e548',
        'member/membership.py': 'ad5d96d39587fc72',
        'member/replication.py': 'e05009f93a5ca450',
        'member/server.py': '5ac4672222aaed00',
        'member/store.py': 'd97e5e064d015aba',
        'settings.yaml': '1a51718c76745e62',
      },
      updateAdvice: [
        'The members now use TLS with each other, so they cannot run beside those of version 0.4.',
        'This update needs an outage: run "ruche deploy --dry-run" to build the image, and "ruche scale db=0" before you deploy.',
      ],
    },
  },
];

/** The text of each file, by its relative path. */
export type RecipeFiles = Readonly<Record<string, string>>;

/** The bundler defines this, because a bundle is a single file. */
declare const BUNDLED_RECIPES: Readonly<Record<string, RecipeFiles>> | undefined;

export function readRecipe({ name }: Recipe): RecipeFiles {
  const bundled = typeof BUNDLED_RECIPES === 'undefined' ? undefined : BUNDLED_RECIPES[name];
  if (bundled !== undefined) return bundled;
  const root = fileURLToPath(new URL(`../../../recipes/${name}`, import.meta.url));
  const files = readdirSync(root, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map((file) => join(file.parentPath, file.name)).sort();
  return Object.fromEntries(paths.map((path) => [relative(root, path), readFileSync(path, 'utf8')]));
}
