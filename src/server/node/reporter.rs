//! Gives the service the parts of its reports that live above it: the API's documents, the vitals and the doctor's
//! checks. It must not know what they contain.

use super::doctor;
use super::vitals::VitalsReader;
use futures_util::future::BoxFuture;
use std::sync::{Arc, Weak};
use tenure_messages::cluster::vitals::Vitals;
use tenure_service::observe::reports::{Document, Reporter};
use tenure_service::{Context, Service};

/// Holds the API's state weakly, because that owns the service, which keeps the reporter.
#[derive(Debug)]
struct NodeReporter {
    state: Weak<tenure_api::State>,
    vitals: Arc<VitalsReader>,
}

pub(super) fn install(state: &Arc<tenure_api::State>, vitals: Arc<VitalsReader>) {
    state.service.reports().set_reporter(Box::new(NodeReporter { state: Arc::downgrade(state), vitals }));
}

impl Reporter for NodeReporter {
    fn render(&self, document: Document) -> Option<String> {
        tenure_api::render_document(&*self.state.upgrade()?, document)
    }

    fn read_vitals(&self) -> Option<Vitals> {
        Some(self.vitals.read(&*self.state.upgrade()?))
    }

    fn examine_cluster<'a>(&self, service: &'a Service, context: &'a Context) -> BoxFuture<'a, String> {
        Box::pin(async move {
            let facts = doctor::collect_facts(service, context).await;
            doctor::build_json_report(&facts, &doctor::run_checks(&facts)).to_string()
        })
    }
}
