//! Questions about rights: what may a user do, and who has a right.
//!
//! Invariant: users learn only about themselves, and a namespace's root learns no names of the cluster's users. It must
//! not decide any right itself.

use super::accounts::Verdict;
use crate::machine::{Coverage, Demand, Holdings, RoleCoverage};
use crate::model::namespace::DEFAULT_NAME;
use crate::model::reserved::qualify_name;
use crate::model::rule::Rule;
use crate::model::{Caller, Failure, Need, ROOT, Rejection};
use crate::service::{Answer, Context, ReadOptions, Service};

/// A role that gives a right, and who has that role.
#[derive(Debug, Clone)]
pub(crate) struct Grant {
    pub(crate) role: String,
    pub(crate) namespace: String,
    pub(crate) coverage: Coverage,
    /// `None` if the caller may not see them.
    pub(crate) users: Option<Vec<String>>,
    /// Claims of the identity provider that give the role, such as `groups=platform`.
    pub(crate) claims: Vec<String>,
}

impl Service {
    /// Whether a user, or who asks, has all of these rights.
    ///
    /// # Errors
    /// Only an administrator asks about others; `UserNotFound`.
    pub async fn can(&self, context: &Context, user: Option<&str>, needs: &[Need]) -> Result<Answer<Verdict>, Failure> {
        self.check_demand(context, user, &Demand::new(needs.to_vec())).await
    }

    pub(crate) async fn check_demand(
        &self,
        context: &Context,
        user: Option<&str>,
        demand: &Demand,
    ) -> Result<Answer<Verdict>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let caller = match user {
            None => context.caller.clone(),
            Some(name) => {
                view.user(&context.caller, name)?;
                view.caller(name.to_owned(), i64::MAX)
            }
        };
        let decided = view.allows(&caller, demand);
        let allowed = decided.is_ok();
        let because = match decided {
            Err(Rejection::PermissionDenied(need)) => format!("it takes {need}"),
            Err(rejection) => return Err(rejection.into()),
            Ok(()) if demand.needs.is_empty() => "nothing is asked for".to_owned(),
            Ok(()) if caller.name().is_none() || !view.auth().0 => "authentication is off".to_owned(),
            Ok(()) => match view.find_allowing_role(&caller, demand) {
                Some(role) => format!("by the role {role}"),
                None => "by its roles together".to_owned(),
            },
        };
        Ok(self.answer(header, Verdict { allowed, because }, false))
    }

    /// What these roles allow, as far as this member knows.
    pub(crate) fn list_role_rules(&self, roles: &[String]) -> impl Iterator<Item = Rule> {
        let view = self.newest();
        roles.iter().filter_map(move |role| view.find_role_rules(role)).flatten()
    }

    pub(crate) fn list_caller_roles(&self, caller: &Caller) -> Vec<String> {
        self.newest().list_caller_roles(caller)
    }

    /// Whether any namespace has a user.
    pub(crate) fn has_users(&self) -> bool {
        self.all_namespaces().into_iter().any(|service| service.newest().list_user_names().next().is_some())
    }

    pub(crate) fn is_builtin_role(&self, name: &str) -> bool {
        self.newest().is_builtin_role(name)
    }

    pub(crate) fn last_login_ms(&self, user: &str) -> Option<u64> {
        self.newest().last_login_ms(user)
    }

    pub(crate) async fn list_holdings(&self, context: &Context, user: &str) -> Result<Holdings, Failure> {
        let (_, view) = self.view(context, ReadOptions::default()).await?;
        view.allows(&context.caller, &Need::User(user.to_owned()))?;
        Ok(view.list_holdings(user))
    }

    /// Who has all or part of a right. This is for root, but `doctor` must be able to ask who the operators are.
    pub(crate) async fn list_grants(&self, context: &Context, demand: &Demand) -> Result<Answer<Vec<Grant>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let required =
            if demand.needs == [Need::Operate] { Demand::on_call() } else { Demand::new(vec![Need::Administer]) };
        view.allows(&context.caller, &required)?;
        let mut grants: Vec<Grant> =
            view.list_covering_roles(demand).into_iter().map(|role| self.describe_grant(role)).collect();
        if self.space.is_some() {
            let cluster = self.in_default();
            let only_reads = demand.needs.iter().all(|need| matches!(need, Need::Read(_) | Need::Backup));
            let is_visible = cluster.authorize(&context.caller, &Need::Administer).is_ok();
            let reach = Demand::new(vec![if only_reads { Need::Backup } else { Need::Administer }]);
            for role in cluster.newest().list_covering_roles(&reach) {
                let coverage = if role.role == ROOT { Coverage::All } else { Coverage::Indirect };
                let grant = Grant { coverage, ..cluster.describe_grant(role) };
                grants.push(if is_visible { grant } else { Grant { users: None, claims: Vec::new(), ..grant } });
            }
        }
        Ok(self.answer(header, grants, false))
    }

    fn describe_grant(&self, RoleCoverage { role, coverage, users }: RoleCoverage) -> Grant {
        let given = self.namespace().map_or_else(|| role.clone(), |namespace| qualify_name(&role, namespace));
        let claims = self.identity_provider().map(|provider| provider.settings().rules.list_claims_for(&given));
        let namespace = self.namespace().map_or(DEFAULT_NAME, |name| name).to_owned();
        Grant { role, namespace, coverage, users: Some(users), claims: claims.unwrap_or_default() }
    }
}
