//! Questions about rights: what may a user do, and who has a right.
//!
//! Invariant: users learn only about themselves, and a namespace's root learns no names of the cluster's users but
//! those of its guests. It must not decide any right itself.

use crate::{Answer, Auth, Context, ReadOptions};
use tenure_machine::{Coverage, NarrowRight, RequiredRights, RoleCoverage};
use tenure_messages::access::{Grant, PermissionCheck};
use tenure_model::auth::qualified_names::qualify_name;
use tenure_model::auth::rule::{ON_CALL_ROLES, READ_MASKED};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{AuthRefusal, Caller, Failure, Need, ROOT, Rejection};

impl Auth<'_> {
    pub async fn check_access(
        self,
        context: &Context,
        user: Option<&str>,
        demand: &RequiredRights,
    ) -> Result<Answer<PermissionCheck>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let caller = match user {
            None => context.caller.clone(),
            Some(name) => match view.user_roles(&context.caller, name) {
                Err(Rejection::Auth(AuthRefusal::UserNotFound(_)))
                    if view.list_guests().any(|guest| guest.user == name) =>
                {
                    Caller::from_user(DEFAULT_ID, name.to_owned(), i64::MAX)
                }
                found => found.map(|_| view.caller(name.to_owned(), i64::MAX))?,
            },
        };
        let decided = view.require_access(&caller, demand);
        let allowed = decided.is_ok();
        let because = match decided {
            Err(Rejection::PermissionDenied(Need::Operate)) if demand.narrow_right == Some(NarrowRight::OnCall) => {
                format!("this requires {ON_CALL_ROLES}")
            }
            Err(Rejection::PermissionDenied(Need::Read(keys)))
                if view.require_access(&caller, &Need::ReadMasked(keys.clone())).is_ok() =>
            {
                format!("this requires {}; `{READ_MASKED}` allows all but the values of secrets", Need::Read(keys))
            }
            Err(Rejection::PermissionDenied(need)) => format!("this requires {need}"),
            Err(rejection) => return Err(rejection.into()),
            Ok(()) if demand.needs.is_empty() => "no permission is required".to_owned(),
            Ok(()) if caller.name().is_none() || !view.auth_status().0 => "authentication is off".to_owned(),
            Ok(()) => match view.find_allowing_role(&caller, demand) {
                Some(role) => format!("allowed by the role {role}"),
                None => "allowed by a combination of roles".to_owned(),
            },
        };
        Ok(Answer::new(header, PermissionCheck { allowed, because }))
    }

    /// Lists the roles and users that have all or part of a right. This is for root, except that `doctor` must be able
    /// to list the operators.
    pub async fn list_grants(self, context: &Context, demand: &RequiredRights) -> Result<Answer<Vec<Grant>>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let required = if demand.needs == [Need::Operate] {
            RequiredRights::for_on_call_role()
        } else {
            RequiredRights::new(vec![Need::Administer])
        };
        view.require_access(&context.caller, &required)?;
        let mut grants: Vec<Grant> =
            view.list_covering_roles(demand).into_iter().map(|role| self.describe_grant(role)).collect();
        if !self.core.is_default() {
            let cluster = self.service.default_namespace_handle();
            let only_reads =
                demand.needs.iter().all(|need| matches!(need, Need::Read(_) | Need::ReadMasked(_) | Need::Backup));
            let is_visible = cluster.auth().authorize(&context.caller, &Need::Administer).is_ok();
            let reach = RequiredRights::new(vec![if only_reads { Need::Backup } else { Need::Administer }]);
            for role in cluster.core.view().list_covering_roles(&reach) {
                let coverage = if role.role == ROOT { Coverage::All } else { Coverage::Indirect };
                let grant = cluster.auth().describe_grant(RoleCoverage { coverage, ..role });
                grants.push(if is_visible { grant } else { Grant { users: None, oidc_claims: None, ..grant } });
            }
        }
        Ok(Answer::new(header, grants))
    }

    fn describe_grant(self, RoleCoverage { role, coverage, users }: RoleCoverage) -> Grant {
        let given = self.service.namespace().map_or_else(|| role.clone(), |namespace| qualify_name(&role, namespace));
        let claims = self.identity_provider().map(|provider| provider.settings().rules.list_claims_for(&given));
        let namespace = self.core.namespace.name.to_string();
        let view = self.core.view();
        let guests =
            view.list_guests().filter(|guest| guest.roles.contains(&role)).map(|guest| guest.user.clone()).collect();
        let covers = match coverage {
            Coverage::All => "all",
            Coverage::Part => "part",
            Coverage::Indirect => "indirect",
        };
        let (users, oidc_claims) = (Some(users), Some(claims.unwrap_or_default()));
        Grant { role, namespace, covers: covers.to_owned(), users, oidc_claims, guests }
    }
}
