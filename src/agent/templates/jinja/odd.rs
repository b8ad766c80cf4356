//! Finds the instances whose labels make a template fail, by rendering it with parts of each service.
//!
//! Invariant: an instance is blamed only if the template fails with it alone, and works with the same instance and other
//! labels. It can be left out only if the template works for another instance of its service. This module must not know
//! what is done with the result.

use super::quote::Syntax;
use super::{Input, KeyData, Lookup, Rendering, attempt};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use tenure_client::internal::instance::InstanceName;
use tenure_shell::output::escape_bytes;

const LABEL_CHARS_MAX: usize = 64;

pub(in crate::templates) enum Blame {
    /// The template fails for these instances, and works for others of their services.
    Some(Vec<OddInstance>),
    /// It fails for every instance of a service. This is the first.
    All(Box<OddInstance>),
    /// No label explains the failure.
    Template,
    /// The search needs these lookups, which the template did not reach before it failed.
    Needs(BTreeSet<Lookup>),
}

#[derive(Clone)]
pub(in crate::templates) struct OddInstance {
    pub(in crate::templates) name: InstanceName,
    pub(in crate::templates) instance: Value,
    field: Field,
    /// The template's error.
    problem: String,
}

impl OddInstance {
    /// The label's value may be secret, so it is not shown.
    pub(in crate::templates) fn describe_failure(&self) -> String {
        let Self { name, problem, .. } = self;
        let field = match &self.field {
            Field::Node => "`node`".to_owned(),
            Field::Label(label) => format!("label `{:.LABEL_CHARS_MAX$}`", escape_bytes(label.as_bytes())),
        };
        match self.field.get(&self.instance) {
            Some(_) => format!("{problem} (caused by the {field} of {name}: correct its value, or the template)"),
            None => format!("{problem} ({name} has no {field}: register it with one, or add `| default(…)`)"),
        }
    }
}

/// A part of an instance that whoever registers it can choose freely, or omit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    Node,
    Label(String),
}

impl Field {
    fn list(instance: &Value) -> impl Iterator<Item = Self> {
        let labels = instance["meta"].as_object().into_iter().flat_map(|meta| meta.keys().cloned());
        labels.map(Self::Label).chain([Self::Node])
    }

    fn get<'a>(&self, instance: &'a Value) -> Option<&'a Value> {
        match self {
            Self::Node => instance.get("node"),
            Self::Label(label) => instance["meta"].get(label),
        }
    }

    fn set(&self, instance: &mut Value, value: Option<&Value>) {
        let (parent, name) = match self {
            Self::Node => (instance, "node"),
            Self::Label(label) => (&mut instance["meta"], label.as_str()),
        };
        match (parent.as_object_mut(), value) {
            (Some(parent), Some(value)) => drop(parent.insert(name.to_owned(), value.clone())),
            (Some(parent), None) => drop(parent.remove(name)),
            (None, _) => {}
        }
    }
}

/// Takes the arguments with which `render` has failed.
pub(in crate::templates) fn find_odd_instances(
    name: &str,
    source: &str,
    data: &KeyData,
    services: &[String],
    output: Option<&Path>,
) -> Blame {
    let input = Input { name, source, data, services, syntax: Syntax::from_file_names(output, Path::new(name)) };
    let (Ok(blame) | Err(blame)) = Search { input, data: data.clone() }.run();
    blame
}

/// An `Err` from its methods is a result that ends the search.
struct Search<'a> {
    input: Input<'a>,
    /// The data with short lists of instances, so that a trial is quick and fails only for the service on trial.
    data: KeyData,
}

impl<'a> Search<'a> {
    fn run(mut self) -> Result<Blame, Blame> {
        let services = self.input.data.iter().filter_map(|(lookup, found)| match (lookup, found) {
            (Lookup::Service(_), Some(Value::Array(instances))) => Some((lookup, instances.as_slice())),
            _ => None,
        });
        let services: Vec<_> = services.filter(|(_, instances)| !instances.is_empty()).collect();
        self.shorten_lists(&services)?;
        let mut odd = Vec::new();
        for (service, instances) in services {
            let (mut failures, mut good) = (Vec::new(), None);
            self.bisect(service, instances, &mut failures, &mut good)?;
            for (instance, problem) in failures {
                let field = self.find_field(service, instance, good)?;
                let [service, name] =
                    ["name", "instance"].map(|it| instance[it].as_str().unwrap_or_default().to_owned());
                let name = InstanceName { service, instance: name };
                let found = OddInstance { name, instance: instance.clone(), field, problem };
                if good.is_none() {
                    return Ok(Blame::All(Box::new(found)));
                }
                odd.push(found);
            }
        }
        Ok(if odd.is_empty() { Blame::Template } else { Blame::Some(odd) })
    }

    /// A template may need an instance of some service, and the first one may be odd.
    fn shorten_lists(&mut self, services: &[(&Lookup, &[Value])]) -> Result<(), Blame> {
        type Pick = fn(&[Value]) -> Option<&Value>;
        let picks: [Pick; 3] = [|_| None, <[Value]>::first, <[Value]>::last];
        for pick in picks {
            for (service, instances) in services {
                self.data.insert((*service).clone(), Some(pick(instances).cloned().into_iter().collect()));
            }
            match attempt(&Input { data: &self.data, ..self.input }).rendering {
                Rendering::Done(_) => return Ok(()),
                Rendering::Needs(needed) => return Err(Blame::Needs(needed)),
                Rendering::Failed(_) => {}
            }
        }
        Err(Blame::Template)
    }

    /// Returns the error, if the template fails when a service has these instances.
    fn try_instances(&mut self, service: &Lookup, instances: &[Value]) -> Result<Option<String>, Blame> {
        let before = self.data.insert(service.clone(), Some(instances.into()));
        let tried = attempt(&Input { data: &self.data, ..self.input });
        self.data.insert(service.clone(), before.flatten());
        match tried.rendering {
            Rendering::Done(_) => Ok(None),
            Rendering::Needs(needed) => Err(Blame::Needs(needed)),
            Rendering::Failed(_) if tried.is_template_at_fault => Err(Blame::Template),
            Rendering::Failed(error) => Ok(Some(error.message())),
        }
    }

    /// Collects the instances that fail alone, with their errors, and one that does not.
    fn bisect(
        &mut self,
        service: &Lookup,
        instances: &'a [Value],
        failures: &mut Vec<(&'a Value, String)>,
        good: &mut Option<&'a Value>,
    ) -> Result<(), Blame> {
        match (self.try_instances(service, instances)?, instances) {
            (None, _) => *good = good.or(instances.first()),
            (Some(problem), [instance]) => failures.push((instance, problem)),
            (Some(_), _) => {
                let (first, second) = instances.split_at(instances.len() / 2);
                self.bisect(service, first, failures, good)?;
                self.bisect(service, second, failures, good)?;
            }
        }
        Ok(())
    }

    /// Gives an instance the labels of a good one, or else plain ones, and finds the first of its own that fails again.
    fn find_field(&mut self, service: &Lookup, instance: &Value, good: Option<&Value>) -> Result<Field, Blame> {
        let plain = Value::from("1");
        let find_other = |field: &Field| good.map_or(Some(&plain), |good| field.get(good));
        let fields: BTreeSet<_> = Field::list(instance).chain(good.into_iter().flat_map(Field::list)).collect();
        let fields: Vec<_> = fields.into_iter().filter(|field| field.get(instance) != find_other(field)).collect();
        // Keeps the first `count` fields, and replaces the rest with good values.
        let mut fails_with_own = |count: usize| {
            let mut changed = instance.clone();
            fields[count..].iter().for_each(|field| field.set(&mut changed, find_other(field)));
            self.try_instances(service, &[changed]).map(|problem| problem.is_some())
        };
        if fails_with_own(0)? {
            return Err(Blame::Template);
        }
        let (mut works, mut fails) = (0, fields.len());
        while works + 1 < fails {
            let middle = works.midpoint(fails);
            if fails_with_own(middle)? { fails = middle } else { works = middle }
        }
        fields.get(works).cloned().ok_or(Blame::Template)
    }
}

#[cfg(test)]
mod tests {
    use super::super::render;
    use super::*;
    use serde_json::json;

    /// `web` has an instance for each of the labels. `body` is rendered for each.
    fn blame(body: &str, labels: &Value) -> String {
        let to_instance = |(number, meta): (usize, &Value)| json!({"name": "web", "instance": number.to_string(), "port": number, "meta": meta});
        let web = labels.as_array().unwrap().iter().enumerate().map(to_instance).collect();
        let data = KeyData::from([(Lookup::Service("web".into()), Some(web)), (Lookup::Key("gone".into()), None)]);
        let source = format!("{{% for i in services.web %}}{body}{{% endfor %}}");
        assert!(matches!(render("t", &source, &data, &[], None), Rendering::Failed(_)), "{body}");
        let describe = |odd: &OddInstance| match &odd.field {
            Field::Node => format!("{} node", odd.name),
            Field::Label(label) => format!("{} {label}", odd.name),
        };
        match find_odd_instances("t", &source, &data, &[], None) {
            Blame::Some(odd) => odd.iter().map(describe).collect::<Vec<_>>().join(", "),
            Blame::All(odd) => format!("all, as {}", describe(&odd)),
            Blame::Template => "template".to_owned(),
            Blame::Needs(needed) => format!("{needed:?}"),
        }
    }

    #[test]
    fn each_odd_instance_is_found_with_its_label() {
        let labels = json!([{"w": "10 %", "a": "x y"}, {"w": "1", "a": "b"}, {"z": "1"}, {"w": ["p", "q;"]}, {"w": 2}]);
        for body in ["{{ i.meta.w }}", "{{ i.meta.w * 2 + 1 }}", "{% set m = i.meta %}{{ m.w }}"] {
            assert_eq!(blame(body, &labels), "web/0 w, web/2 w, web/3 w", "{body}");
        }
        let needs_an_instance = "{% endfor %}{{ services.web[0].port }}{% for i in services.web %}{{ i.meta.w }}";
        assert_eq!(blame(needs_an_instance, &labels), "web/0 w, web/2 w, web/3 w");
        assert_eq!(blame("{{ i.meta.w }}", &json!([{"w": "1 0"}, {"w": "2 0"}])), "all, as web/0 w");
        assert_eq!(blame("{{ i.meta.w }}{{ key('k') }}", &json!([{}, {"w": 1}])), "{Key(\"k\")}");
    }

    #[test]
    fn faulty_template_is_not_blamed_on_instances() {
        for body in [
            "{{ i.meta.typo }}",
            "{{ i.prot }}",
            "{% if i.meta.canary %}{{ i.prot }}{% endif %}",
            "{% if i.meta.canary %}{{ i.port | typo }}{% endif %}",
            "{% if i.meta.canary %}{{ key('gone') }}{% endif %}",
            "{% if not loop.last %}{{ 1 // 0 }}{% endif %}",
            "{{ 1 // i.port }}",
        ] {
            assert_eq!(blame(body, &json!([{}, {"canary": "yes"}, {}])), "template", "{body}");
        }
    }
}
