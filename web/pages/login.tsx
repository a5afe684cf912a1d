import { useMutation } from '@tanstack/react-query';
import { COMMAND } from '../../src/commands/names.ts';
import { Failure } from '../components/basics.tsx';
import { isLab, useApi, v1 } from '../data/api.ts';
import { logIn, startSso } from '../data/session.ts';

export function Login({ error }: { error: Error | undefined }) {
  const options = useApi(v1('GET /login'));
  const sso = useMutation({ mutationFn: startSso });
  const login = useMutation({
    mutationFn: (form: FormData) => logIn(Object.fromEntries(form)),
    gcTime: 0,
  });
  return (
    <main className="login">
      <form
        className="card"
        onSubmit={(event) => {
          event.preventDefault();
          login.mutate(new FormData(event.currentTarget));
        }}
      >
        <h1 className="brand">Log in to Ruche</h1>
        <Failure error={login.error ?? sso.error ?? error ?? options.error} />
        <label className="field">
          Username
          <input name="Username" autoComplete="username" autoCapitalize="none" required />
        </label>
        <label className="field">
          Password
          <input name="Password" type="password" autoComplete="current-password" required />
        </label>
        <button type="submit" className="primary" disabled={login.isPending}>
          Log in
        </button>
        {options.data?.Sso && (
          <button type="button" onClick={() => sso.mutate()}>
            Use single sign-on
          </button>
        )}
        <small>
          {isLab ? (
            <>
              For a new login link, run <code>{COMMAND.labDashboard}</code>.
            </>
          ) : (
            <>
              Administrators add users with <code>{COMMAND.userCreate}</code>.
            </>
          )}
        </small>
      </form>
    </main>
  );
}
