//! etcd's `Cluster` service. New members always join as learners. One that is requested as a voter is promoted
//! automatically once it has caught up.

use super::GrpcHandler;
use super::convert::header_to_proto;
use super::errors::{MEMBER_BAD_URLS, MEMBER_NOT_FOUND, MEMBER_NOT_LEARNER, PEER_URL_EXISTS, etcd_error_to_status};
use super::pb::etcdserverpb as pb;
use crate::access::resolve_namespace::find_namespace_by_host;
use crate::address::is_host_and_port;
use std::time::Duration;
use tenure_model::{Failure, Rejection};
use tenure_service::{Context, Header, KnownMember, MemberPatch, MemberRole, NewMember};
use tonic::{Request, Status};

/// How many times a membership change is tried while another is in progress. etcd queues changes, but the service
/// refuses concurrent ones.
const CHANGE_ATTEMPTS_MAX: usize = 100;
const CHANGE_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How many entries a learner may lag when it is promoted. This is also REST's default.
const LAG_MAX: u64 = 1_000;

impl GrpcHandler {
    pub(super) async fn member_add(
        &self,
        request: Request<pb::MemberAddRequest>,
    ) -> Result<pb::MemberAddResponse, Status> {
        let context = self.unary_context(&request)?;
        let pb::MemberAddRequest { peer_ur_ls, is_learner } = request.into_inner();
        let peer_url = require_single_peer_url(peer_ur_ls)?;
        if self.service().membership().list().iter().any(|member| member.peer_url == peer_url) {
            return Err(etcd_error_to_status(PEER_URL_EXISTS));
        }
        // etcd learns a member's name when the member starts. Until then, name it after its address.
        let name = peer_url.split_once("://").map_or(peer_url.as_str(), |(_, address)| address).replace(':', "-");
        let id = self.state.entropy.positive_id().unsigned_abs() >> 10 | 1;
        let new = NewMember { id, name, peer_url, client_url: String::new(), to_vote: !is_learner };
        let answer = retry_while_change_in_progress(|| self.service().membership().add(&context, new.clone())).await;
        let answer = answer.map_err(|failure| self.audit_failure_to_status(&failure))?;
        let members = self.list_members();
        let member = members.iter().find(|member| member.id == answer.body.id.0).cloned();
        Ok(pb::MemberAddResponse { header: Some(header_to_proto(&answer.header)), member, members })
    }

    pub(super) async fn member_remove(
        &self,
        request: Request<pb::MemberRemoveRequest>,
    ) -> Result<pb::MemberRemoveResponse, Status> {
        let context = self.unary_context(&request)?;
        let member = self.require_member(request.into_inner().id)?;
        let name = format_member_id(member.id);
        let answer =
            retry_while_change_in_progress(|| self.service().membership().remove(&context, &name, false)).await;
        let header = self.change_result_to_header(answer.map(|answer| answer.header))?;
        Ok(pb::MemberRemoveResponse { header, members: self.list_members() })
    }

    pub(super) async fn member_update(
        &self,
        request: Request<pb::MemberUpdateRequest>,
    ) -> Result<pb::MemberUpdateResponse, Status> {
        let context = self.unary_context(&request)?;
        let pb::MemberUpdateRequest { id, peer_ur_ls } = request.into_inner();
        let peer_url = require_single_peer_url(peer_ur_ls)?;
        let member = self.require_member(id)?;
        let patch = MemberPatch { peer_url: Some(peer_url), ..MemberPatch::default() };
        let name = format_member_id(member.id);
        let answer =
            retry_while_change_in_progress(|| self.service().membership().update(&context, &name, patch.clone())).await;
        let header = self.change_result_to_header(answer.map(|answer| answer.header))?;
        Ok(pb::MemberUpdateResponse { header, members: self.list_members() })
    }

    pub(super) async fn member_list(
        &self,
        request: Request<pb::MemberListRequest>,
    ) -> Result<pb::MemberListResponse, Status> {
        let context = self.unary_context(&request)?;
        if request.into_inner().linearizable {
            self.confirm_linearizable(&context).await?;
        }
        let mut members = self.list_members();
        if let Some(url) = &self.url
            && let Some((scheme, _)) = url.split_once("://")
        {
            let addresses = self.service().ports().find_peer_addresses(url).await;
            for member in &mut members {
                if let Some(address) = addresses.get(&member.id) {
                    member.client_ur_ls = vec![format!("{scheme}://{address}")];
                }
            }
        }
        Ok(pb::MemberListResponse { header: Some(self.current_header()), members })
    }

    pub(super) async fn member_promote(
        &self,
        request: Request<pb::MemberPromoteRequest>,
    ) -> Result<pb::MemberPromoteResponse, Status> {
        let context = self.unary_context(&request)?;
        let member = self.require_member(request.into_inner().id)?;
        if member.role == MemberRole::Voter {
            return Err(etcd_error_to_status(MEMBER_NOT_LEARNER));
        }
        let name = format_member_id(member.id);
        let answer = retry_while_change_in_progress(|| {
            self.service().membership().promote(&context, &name, Duration::ZERO, LAG_MAX)
        })
        .await;
        let header = self.change_result_to_header(answer.map(|answer| answer.header))?;
        Ok(pb::MemberPromoteResponse { header, members: self.list_members() })
    }
}

async fn retry_while_change_in_progress<T, F: Future<Output = Result<T, Failure>>>(
    change: impl Fn() -> F,
) -> Result<T, Failure> {
    for _ in 1..CHANGE_ATTEMPTS_MAX {
        match change().await {
            Err(Failure::Rejected(Rejection::ChangeInProgress)) => tokio::time::sleep(CHANGE_RETRY_DELAY).await,
            made => return made,
        }
    }
    change().await
}

/// Formats a member id in hexadecimal, which is how the service looks members up.
fn format_member_id(id: u64) -> String {
    format!("{id:x}")
}

/// Checks that there is exactly one valid peer URL, and returns it.
fn require_single_peer_url(urls: Vec<String>) -> Result<String, Status> {
    let [url] = <[String; 1]>::try_from(urls).map_err(|_| etcd_error_to_status(MEMBER_BAD_URLS))?;
    let address = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
    let good = address.is_some_and(is_host_and_port);
    if good { Ok(url) } else { Err(etcd_error_to_status(MEMBER_BAD_URLS)) }
}

fn member_to_proto(known: KnownMember) -> pb::Member {
    let urls = |url: String| if url.is_empty() { Vec::new() } else { vec![url] };
    // A member that has not started has no client URL. Report it as etcd's clients expect, without the name that we
    // gave it.
    let name = if known.client_url.is_empty() { String::new() } else { known.name };
    pb::Member {
        id: known.id,
        name,
        peer_ur_ls: urls(known.peer_url),
        client_ur_ls: urls(known.client_url),
        is_learner: known.role == MemberRole::Learner,
    }
}

impl GrpcHandler {
    pub(super) fn current_header(&self) -> pb::ResponseHeader {
        header_to_proto(&self.service().header())
    }

    pub(super) async fn confirm_linearizable(&self, context: &Context) -> Result<(), Status> {
        self.service().read_barrier(context).await.map_err(|failure| self.audit_failure_to_status(&failure))
    }

    /// Lists the members. Clients connect to the returned addresses. So a client that has selected its namespace by a port
    /// or host name gets only the URL that it used. A member's own address would lead it to `default`.
    fn list_members(&self) -> Vec<pb::Member> {
        let mut members: Vec<_> = self.service().membership().list().into_iter().map(member_to_proto).collect();
        if self.service().namespace().is_none() {
            return members;
        }
        let strip_scheme = |url: &str| url.split_once("://").map(|(_, host)| host.to_owned());
        let has_asked_member = self.url.as_deref().and_then(strip_scheme).is_some_and(|asked| {
            let mut own = members.iter().flat_map(|member| &member.client_ur_ls).filter_map(|url| strip_scheme(url));
            own.any(|own| own == asked) && find_namespace_by_host(&asked, &self.state).is_none()
        });
        for member in &mut members {
            member.peer_ur_ls.clear();
            if !has_asked_member {
                member.client_ur_ls = self.url.iter().map(|url| url.to_string()).collect();
            }
        }
        members
    }

    fn require_member(&self, id: u64) -> Result<KnownMember, Status> {
        let found = self.service().membership().list().into_iter().find(|member| member.id == id);
        found.ok_or_else(|| etcd_error_to_status(MEMBER_NOT_FOUND))
    }

    fn change_result_to_header(&self, changed: Result<Header, Failure>) -> Result<Option<pb::ResponseHeader>, Status> {
        changed.map(|at| Some(header_to_proto(&at))).map_err(|failure| self.audit_failure_to_status(&failure))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_needs_exactly_one_peer_url_with_a_port() {
        let urls = |urls: &[&str]| require_single_peer_url(urls.iter().map(|&url| url.to_owned()).collect()).is_ok();
        assert!(urls(&["http://10.0.0.1:2380"]) && urls(&["https://a.example:2380"]));
        for bad in [&[][..], &["http://a:1", "http://b:1"], &["a:1"], &["http://a"], &["http://:1"], &["http://a:x"]] {
            assert!(!urls(bad), "{bad:?}");
        }
    }
}
