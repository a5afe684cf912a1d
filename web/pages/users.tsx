import { Link } from 'wouter';
import { formatGrants } from '../../src/model/access/format-scope.ts';
import { Action } from '../components/action.tsx';
import {
  Ago,
  Badge,
  Card,
  Loading,
  NameLink,
  NotFound,
  Page,
  Search,
  Table,
  useMatcher,
} from '../components/basics.tsx';
import { USERS, useApi } from '../data/api.ts';
import { byName, count, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { State } from '../data/states.ts';
import type { UserInfo } from '../data/types.ts';
import { Credentials } from './tokens.tsx';
import { CreateUser, passwordDenial, roleDescriptions, SetPassword, UserActions } from './user-actions.tsx';

const logins = { password: 'a password', sso: 'single sign-on', token: 'tokens only', ci: 'a CI identity' };
const useUsers = () => useApi(USERS, { everyMs: 10_000 });
const stateOf = ({ Disabled }: UserInfo): State =>
  Disabled ? { tone: 'idle', label: 'Disabled' } : { tone: 'good', label: 'Enabled' };
const rolesOf = ({ Grants }: UserInfo) => [
  ...new Set(Grants.map(({ Allow: _privileges, ...grant }) => formatGrants([grant]))),
];

export function Users() {
  const { data, error } = useUsers();
  const matches = useMatcher();
  const rows = data?.filter((user) => [user.Name, ...rolesOf(user)].some(matches)).sort(byName);
  return (
    <Page
      title="Users"
      about="The same roles apply to the dashboard, the docker CLI and the API."
      actions={
        <>
          <Search label="Filter users" />
          <Action label="Create a user" subject="" kind="primary" denied={denial.admin()}>
            <CreateUser />
          </Action>
        </>
      }
    >
      {rows === undefined ? (
        <Loading error={error} />
      ) : (
        <Card title={count(rows.length, 'user')}>
          <Table
            rows={rows}
            empty="No users match."
            columns={{
              Name: ({ Name }) => <NameLink kind="user" name={Name} />,
              State: (user) => <Badge {...stateOf(user)} />,
              Roles: (user) => (
                <span className="row">
                  {user.Grants.length === 0 && '–'}
                  {rolesOf(user).map((role) => (
                    <span key={role} className="tag">
                      {role}
                    </span>
                  ))}
                </span>
              ),
              'Logs in with': ({ Login }) => sentence(logins[Login]),
              Created: ({ CreatedAt }) => <Ago time={CreatedAt} />,
            }}
          />
        </Card>
      )}
    </Page>
  );
}

export function UserPage({ name }: { name: string }) {
  const { data, error } = useUsers();
  const user = data?.find(({ Name }) => Name === name);
  if (user === undefined) return data ? <NotFound what="user" /> : <Loading error={error} />;
  return (
    <Page
      title={name}
      state={stateOf(user)}
      about={`Logs in with ${logins[user.Login]}`}
      actions={
        <>
          <UserActions user={user} />
          <Link className="button" href={`/audit?user=${encodeURIComponent(name)}`}>
            Activity
          </Link>
        </>
      }
    >
      <Roles user={user} />
      <Credentials owner={user} />
    </Page>
  );
}

export function Account({ user }: { user: UserInfo }) {
  const denied =
    passwordDenial(user) ??
    (user.Login === 'token' ? 'You have no password. An administrator can set one under Users.' : undefined);
  return (
    <Page
      title="Your account"
      about={`You are ${user.Name}, and you log in with ${logins[user.Login]}.`}
      actions={
        <Action label="Change password" subject="" denied={denied}>
          <SetPassword user={user} isOwn />
        </Action>
      }
    >
      <Roles user={user} />
      {user.Grants.length > 0 && <Credentials owner={user} />}
    </Page>
  );
}

function Roles({ user }: { user: UserInfo }) {
  return (
    <Card title="Roles">
      <Table
        rows={user.Grants.map((grant, at) => ({ ...grant, ID: String(at) }))}
        empty="No role yet. An administrator can grant one."
        columns={{
          Role: ({ Role }) => (
            <span className="names">
              <strong>{sentence(Role)}</strong>
              <span className="muted">{roleDescriptions[Role]}</span>
            </span>
          ),
          Stack: ({ Stack, PreviewsOnly }) => (PreviewsOnly ? `Previews of ${Stack}` : (Stack ?? 'All stacks')),
          Privileges: ({ Role, Allow }) => (Role === 'admin' ? 'All' : <code>{Allow?.join(', ') || '–'}</code>),
        }}
      />
    </Card>
  );
}
